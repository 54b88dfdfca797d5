//! What a restore or a move needs to know about a tenant.

use super::Machine;
use crate::level::FeatureLevel;
use crate::tenancy::Tenancy as _;
use crate::tenancy::{Phase, Tenant, tenant_message};
use bytes::Bytes;
use drystone_api::transferpb::{self as pb, Account, Description};
use drystone_types::LeaseId;

/// A running hash. Log entries are checked against it, so it must never change.
struct Fingerprint(u64);

impl Fingerprint {
    fn add(&mut self, number: i64) {
        self.0 =
            (self.0 ^ number.cast_unsigned()).wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(29);
    }

    fn add_bytes(&mut self, bytes: &[u8]) {
        self.add(crc32c::crc32c(bytes).into());
    }
}

impl Machine {
    /// Describes the tenant `name`. With `scan`, it visits the index entries of all the tenant's keys.
    #[must_use]
    pub fn describe(&self, name: &str, scan: bool) -> Description {
        let mut found = Description {
            is_supported: self.membership.feature_level() >= FeatureLevel::TENANT_TRANSFERS,
            revision: self.store.revision(),
            ..Description::default()
        };
        let Some(tenant) = self.auth.tenant(name) else { return found };

        let phase = match tenant.phase() {
            Phase::Held { .. } => pb::Phase::Held,
            Phase::Restoring => pb::Phase::Restoring,
            Phase::Importing => pb::Phase::Importing,
            Phase::Arriving => pb::Phase::Arriving,
            Phase::Ready => pb::Phase::Ready,
            Phase::Exported => pb::Phase::Exported,
            Phase::Done => pb::Phase::Done,
            Phase::Moved { revision } => {
                found.revision = revision;
                pb::Phase::Moved
            }
        };
        found.set_phase(phase);
        found.transfer_id = tenant.transfer.map_or(0, |it| it.id);
        found.restores = tenant.restores.iter().copied().collect();
        found.leases = self.leases_of(tenant);

        let quota = self.store.reader().prefix_use(tenant.prefix.as_bytes());
        let password_hash =
            self.auth.user(name).map(|it| Bytes::copy_from_slice(it.password_hash()));
        let account = Account {
            tenant: Some(tenant_message(tenant)),
            quota_bytes: quota.map_or(0, |it| it.quota_bytes),
            password_hash: password_hash.unwrap_or_default(),
        };
        if scan {
            self.scan(tenant, &account, &mut found);
        }
        Description { account: Some(account), ..found }
    }

    /// Values are not read: a key's create revision and version identify its value during a move.
    fn scan(&self, tenant: &Tenant, account: &Account, found: &mut Description) {
        let mut hash = Fingerprint(account.quota_bytes);
        hash.add_bytes(&account.password_hash);
        for (id, ttl) in &found.leases {
            hash.add(*id);
            hash.add(*ttl);
        }

        self.store.for_each_below(tenant.prefix.as_bytes(), |key, [created, version, lease]| {
            hash.add_bytes(key);
            hash.add(created);
            hash.add(version);
            hash.add(lease);
            found.keys += 1;
            if lease != 0 && !self.is_lease_of(tenant, LeaseId(lease)) {
                found.foreign_key = Bytes::copy_from_slice(key);
            }
        });
        found.fingerprint = hash.0;
    }
}
