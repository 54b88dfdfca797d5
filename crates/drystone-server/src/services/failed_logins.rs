//! Bounds the log entries and audit lines that failed logins cause, because anyone can fail to log in.
//!
//! In each period, the first few failures get their own entries. The rest are counted, and get a few entries at the
//! end of the period. While failures keep coming, the periods grow.

use crate::member::proposer::Proposer;
use drystone_access::{Authority, Caller};
use drystone_go::origin::Origin;
use drystone_machine::command::Command;
use parking_lot::Mutex;
use std::net::SocketAddr;
use std::sync::{Arc, Weak};
use std::time::Duration;

const OWN_ENTRIES_MAX: usize = 10;
/// Clients that are counted separately. All others share one count.
const CLIENTS_MAX: usize = 10;
const PERIOD_MIN: Duration = Duration::from_secs(60);
const PERIOD_MAX: Duration = Duration::from_secs(3600);
/// As much of a name as an entry keeps.
const NAME_BYTES_MAX: usize = 256;

/// The failures of one name from one host.
#[derive(Debug, Default)]
struct Summary {
    name: String,
    origin: Origin,
    count: u64,
}

#[derive(Debug, Default)]
struct Period {
    own_entries: usize,
    summaries: Vec<Summary>,
    others: u64,
}

impl Period {
    /// Returns whether the failure gets its own entry.
    fn add(&mut self, name: &str, origin: &Origin) -> bool {
        if self.own_entries < OWN_ENTRIES_MAX {
            self.own_entries += 1;
            return true;
        }

        let name = &name[..name.floor_char_boundary(NAME_BYTES_MAX)];
        let host = |origin: &Origin| origin.address.as_ref().map(SocketAddr::ip);
        let is_same = |it: &Summary| it.name == name && host(&it.origin) == host(origin);
        match self.summaries.iter().position(is_same) {
            Some(known) => self.summaries[known].count += 1,
            None if self.summaries.len() == CLIENTS_MAX => self.others += 1,
            None => {
                self.summaries.push(Summary {
                    name: name.into(),
                    origin: origin.clone(),
                    count: 1,
                });
            }
        }
        false
    }

    fn into_summaries(self) -> impl Iterator<Item = Summary> {
        let others = Summary { count: self.others, ..Summary::default() };
        self.summaries.into_iter().chain([others]).filter(|it| it.count > 0)
    }
}

/// The current period; `None` if no login has failed lately.
#[derive(Debug, Default)]
pub(crate) struct FailedLogins(Mutex<Option<Period>>);

impl FailedLogins {
    /// Counts a failed login. If it needs no entry of its own, a later entry includes it.
    pub(super) fn needs_own_entry(
        self: &Arc<Self>,
        proposer: &Arc<Proposer>,
        caller: &Caller,
        name: &str,
    ) -> bool {
        let origin = caller.record().map(|record| record.origin.clone()).unwrap_or_default();
        let begin = || {
            tokio::spawn(self.clone().end_periods(Arc::downgrade(proposer)));
            Period::default()
        };
        self.0.lock().get_or_insert_with(begin).add(name, &origin)
    }

    /// Runs until a period has ended without counted failures. It must not keep a stopped member alive.
    async fn end_periods(self: Arc<Self>, proposer: Weak<Proposer>) {
        let mut length = PERIOD_MIN;
        loop {
            tokio::time::sleep(length).await;
            let Some(proposer) = proposer.upgrade() else { return };
            if self.0.lock().take_if(|period| period.summaries.is_empty()).is_some() {
                return;
            }
            self.flush(&proposer).await;
            length = (2 * length).min(PERIOD_MAX);
        }
    }

    /// Proposes the counts, and starts a new period.
    pub(crate) async fn flush(&self, proposer: &Proposer) {
        let ended = self.0.lock().as_mut().map(std::mem::take).unwrap_or_default();
        for Summary { name, origin, count } in ended.into_summaries() {
            let authority = Authority::of_failed_logins(name, origin, count);
            if let Err(error) = proposer.propose(&authority, Command::LoginAttempt).await {
                tracing::warn!(%error, count, "failed logins may be missing from the audit log");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_number_of_failures_makes_a_few_entries_that_account_for_all() {
        let mut period = Period::default();
        let own_entries = (0..100_000).filter(|n: &u32| {
            let address = SocketAddr::from(([10, 0, 0, 1], (n % 60_000).try_into().unwrap()));
            let name = if n.is_multiple_of(2) {
                "root".to_owned()
            } else {
                format!("{n}{}", "é".repeat(200))
            };
            period.add(&name, &Origin { address: Some(address), ..Origin::default() })
        });
        assert_eq!(own_entries.count(), OWN_ENTRIES_MAX);

        let summaries = Vec::from_iter(period.into_summaries());
        assert_eq!(summaries.len(), CLIENTS_MAX + 1);
        assert_eq!((&*summaries[0].name, summaries[0].count), ("root", 49_995));
        assert_eq!(summaries.iter().map(|it| it.count).sum::<u64>(), 99_990);
    }
}
