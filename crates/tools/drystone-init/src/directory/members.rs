//! The list of members, and their directories.
//!
//! A member that moves loses its keys here. That is safe, because the machine at the old address
//! has its own copy, and the old certificates stay in the record.

use super::{Directory, Key, SERVER_NAMES, SETTINGS, found, write_members, write_token};
use crate::address::{Member, check_distinct};
use crate::authority::Request;
use crate::files::{read, remove, write, write_if_missing};
use crate::record::Side;
use crate::settings::{self, Existing, Inherited};
use anyhow::{Context as _, ensure};
use rcgen::DnType;
use std::collections::BTreeSet;

const AUTH: &str = "auth.yaml";

/// The names of a member's certificates and keys.
pub(super) const PAIRS: [&str; 3] = ["server", "peer", "join"];

/// A joining member needs the role root once, so its certificate for that is short-lived.
const JOIN_DAYS: u16 = 7;

impl Directory {
    /// A member with a known name takes that member's place. Returns the members that moved away
    /// from a machine that still has valid certificates.
    pub(crate) fn add_members(&mut self, added: &[Member]) -> anyhow::Result<Vec<Member>> {
        self.members.retain(|known| added.iter().all(|member| member.name != known.name));
        ensure!(
            !self.members.is_empty(),
            "--join needs at least one existing member that is not being replaced. To \
             create a new cluster with the same CAs, use --start-over"
        );
        self.members.extend_from_slice(added);
        check_distinct(&self.members)?;

        // Before the list is saved, because a repeated run would no longer see the move.
        let mut moved = Vec::new();
        for member in added.iter().filter(|member| !self.earlier_members.contains(member)) {
            let dir = self.path.join(&member.name);
            PAIRS.iter().try_for_each(|name| remove(&dir, &format!("{name}.key")))?;
            if self.has_valid_certificate(&member.holder()) {
                moved.push(member.clone());
            }
        }

        self.save_members()?;
        Ok(moved)
    }

    pub(crate) fn start_over(&mut self, members: &[Member]) -> anyhow::Result<()> {
        self.members = members.to_vec();
        write_token(&self.path.join("ca"))?;
        self.save_members()
    }

    fn save_members(&self) -> anyhow::Result<()> {
        write_members(&self.path.join("ca"), &self.members)?;
        self.clients().iter().try_for_each(|name| self.write_env(name).map(drop))
    }

    pub(crate) fn add_server_names(&mut self, names: &[String]) -> anyhow::Result<()> {
        for name in names {
            if !self.server_names.contains(name) {
                self.server_names.push(name.clone());
            }
        }
        write(&self.path.join("ca"), SERVER_NAMES, &(self.server_names.join("\n") + "\n"))
    }

    pub(crate) fn has_settings(&self, member: &Member) -> bool {
        self.path.join(&member.name).join(SETTINGS).exists()
    }

    fn settings_of(&self, member: &Member) -> anyhow::Result<Existing> {
        Existing::read(&self.path.join(&member.name).join(SETTINGS))
    }

    /// Fails if settings that stay in use cannot be read. Returns the names of the `replaced` members
    /// whose settings are not valid YAML.
    pub(crate) fn check_settings(&self, replaced: &[&Member]) -> anyhow::Result<BTreeSet<String>> {
        let mut invalid = BTreeSet::new();
        let all = self.members.iter().chain(replaced.iter().copied());
        for member in all.filter(|it| self.has_settings(it)) {
            let Err(error) = self.settings_of(member) else { continue };
            let is_replaced = replaced.iter().any(|it| it.name == member.name);
            if !is_replaced || !error.is::<drystone_yaml::Error>() {
                let remedy = format!("correct the settings of {}, and try again", member.name);
                return Err(error.context(remedy));
            }
            invalid.insert(member.name.clone());
        }
        Ok(invalid)
    }

    /// Makes a member that bootstrapped the cluster alone list all members, and returns its name.
    /// After losing its data, it would otherwise bootstrap again and acknowledge writes on its own.
    pub(crate) fn update_lone_founder(&self) -> anyhow::Result<Option<&str>> {
        for member in self.members.iter().filter(|it| self.has_settings(it)) {
            let settings = self.settings_of(member)?;
            if settings.bootstraps_alone(member) {
                let text = settings.with_members(&self.members).with_context(|| {
                    format!("cannot add the new members to the settings of {}", member.name)
                })?;
                write(&self.path.join(&member.name), SETTINGS, &text)?;
                return Ok(Some(&member.name));
            }
        }
        Ok(None)
    }

    pub(crate) fn write_member(&mut self, member: &Member, joins: bool) -> anyhow::Result<()> {
        let dir = self.path.join(&member.name);
        self.certify(member)?;
        self.write_lists(member)?;

        let mut first_start = if joins {
            let subject = (DnType::CommonName, "root".to_owned());
            let request = Request { subject, hosts: Vec::new(), days: JOIN_DAYS };
            self.issue(Side::Client, &member.holder(), "join", &request, Key::Kept)?;
            settings::joining(member, &self.members)
        } else {
            settings::bootstrapping(read(&self.path.join("ca/token"))?.trim())
        };

        let models = std::iter::once(member).chain(&self.earlier_members).chain(&self.members);
        // After `check_settings`, only files that are missing or being replaced cannot be read.
        let models = Vec::from_iter(models.filter_map(|it| self.settings_of(it).ok()));

        // After an offline restore, a joined member without the setting would serve anyone. But if the operator has
        // removed it everywhere, the new member must not turn authentication on.
        if !joins || models.iter().any(Existing::has_auth_file) {
            write_if_missing(&dir, AUTH, settings::INITIAL_AUTH)?;
            first_start = settings::with_auth_file(&first_start, AUTH);
        }

        let inherited = Inherited::new(member, &models);
        let text = settings::of_member(member, &self.members, &first_start, &inherited);
        if let Some(before) = read(&dir.join(SETTINGS)).ok().filter(|before| *before != text) {
            write(&dir, &format!("{SETTINGS}.old"), &before)?;
        }
        write(&dir, SETTINGS, &text)
    }

    pub(crate) fn certify(&mut self, member: &Member) -> anyhow::Result<()> {
        self.certify_server(member)?;

        // A peer certificate with a shared name would be valid from the load balancer's address.
        let request = self.request(member, member.certificate_names());
        self.issue(Side::Peer, &member.holder(), "peer", &request, Key::Kept)
    }

    pub(crate) fn certify_server(&mut self, member: &Member) -> anyhow::Result<()> {
        let mut hosts = member.certificate_names();
        let shared = Vec::from_iter(self.server_names.iter().filter(|it| !hosts.contains(it)));
        hosts.extend(shared.into_iter().cloned());

        let request = self.request(member, hosts);
        self.issue(Side::Client, &member.holder(), "server", &request, Key::Kept)
    }

    fn request(&self, member: &Member, hosts: Vec<String>) -> Request {
        Request { subject: (DnType::CommonName, member.holder()), hosts, days: self.days }
    }

    pub(crate) fn lacks_server_names(&self, member: &Member) -> bool {
        let path = self.path.join(&member.name).join("server.crt");
        let has_all = found::with_certificate(&path, |certificate| {
            self.server_names.iter().all(|name| found::has_host(certificate, name))
        });
        has_all != Some(true)
    }

    /// The members that are not revoked. Fails if one of them has no keys.
    pub(crate) fn renewable_members(&self) -> anyhow::Result<Vec<Member>> {
        let members = self.members.iter().filter(|member| !self.is_revoked(&member.holder()));
        let members = Vec::from_iter(members.cloned());

        for member in &members {
            let dir = self.path.join(&member.name);
            ensure!(
                dir.join("server.key").exists() && dir.join("peer.key").exists(),
                "the private keys of {} are missing from {}. Copy the keys back from the \
                 member's machine. If the member no longer exists, delete its line from \
                 ca/members",
                member.name,
                dir.display()
            );
        }
        Ok(members)
    }
}
