//! Judges what `cluster status` and `can-stop` say, because the harness knows which fault it has injected.

use crate::operator::cluster::Operator;
use crate::operator::gray::saturate;
use crate::operator::network::Cut;
use crate::operator::plan::{Diagnosis, Fault};
use crate::operator::property::Property;
use anyhow::{Context as _, ensure};
use rand::seq::SliceRandom as _;
use serde_json::Value;
use std::time::Duration;
use tokio::task::JoinSet;

const PAUSE: Duration = Duration::from_secs(3);
const SATURATED_SURVEYS: usize = 5;
/// These describe what the plan has done before.
const OF_THE_PAST: [&str; 2] = ["frequent_elections", "repaired"];

/// The findings that name a fault's cause. `None` if it cannot be observed.
fn acceptable(fault: Fault) -> Option<&'static [&'static str]> {
    Some(match fault {
        Fault::Stop(_) | Fault::PowerCut | Fault::Pause => &["member_unreachable"],
        Fault::Cut(Cut::Isolated | Cut::Inbound | Cut::Outbound) => &["link_failing"],
        Fault::Cut(Cut::Between(_) | Cut::Refused(_)) => &["link_failing"],
        Fault::Cut(Cut::LargePackets(_)) => &["left_behind", "link_failing"],
        Fault::Cut(Cut::Clients) => &["endpoint_unreachable"],
        Fault::SlowDisk(_) => &["wal_slow", "wal_stalled"],
        Fault::HungDisk => &["wal_stalled", "apply_stalled", "store_stopped"],
        // A member exits when a write fails. Its log has the cause.
        Fault::FullDisk(_) => &["disk_low", "member_unreachable"],
        Fault::ReadOnlyDisk => &["member_unreachable"],
        // TCP hides the losses. After a failed sync, the member is restarted at once.
        Fault::Cut(Cut::Lossy(_)) | Fault::FailedSync => return None,
    })
}

/// The name of each finding of a status, and of the member that it blames.
fn findings(status: &Value) -> Vec<(&str, Option<&str>)> {
    let list = |key: &str| status[key].as_array().into_iter().flatten();
    let name = |id: &Value| list("members").find(|it| it["id"] == *id)?["name"].as_str();
    let all = list("problems").chain(list("notices"));
    let all = all.filter_map(|it| Some((it["name"].as_str()?, name(&it["member_id"]))));
    all.filter(|(name, _)| !OF_THE_PAST.contains(name)).collect()
}

/// `suspects` are the members at the fault: one, or both ends of a link.
fn judge(found: &[(&str, Option<&str>)], fault: Fault, suspects: &[String]) -> anyhow::Result<()> {
    let Some(names) = acceptable(fault) else { return Ok(()) };
    let is_suspect = |member: &str| suspects.iter().any(|it| it == member);
    let is_cause = |(name, member): &(&str, Option<&str>)| {
        names.contains(name) && member.is_some_and(is_suspect)
    };
    ensure!(found.iter().any(is_cause), "expected one of {names:?} for {suspects:?}");
    let mut blamed = found.iter().filter_map(|(_, member)| *member);
    ensure!(blamed.all(is_suspect), "a member other than {suspects:?} is blamed");
    Ok(())
}

impl Operator {
    pub(in crate::operator) async fn diagnose(&mut self, what: Diagnosis) -> anyhow::Result<()> {
        let judged = match what {
            Diagnosis::Nothing => self.expect_no_findings(1).await,
            Diagnosis::NothingAtSaturation => {
                let clients =
                    Vec::from_iter(self.members().into_iter().map(|n| self.clients.of(n)));
                let mut load = JoinSet::new();
                saturate(&clients, &mut load);
                self.expect_no_findings(SATURATED_SURVEYS).await
            }
            Diagnosis::Fault(n, fault) => self.expect_finding(n, fault).await,
        };
        judged.map_err(|error| Property::Diagnosis.broken_by(error))
    }

    async fn cluster_status(&mut self) -> anyhow::Result<Value> {
        self.invoke(&["ctl", "cluster", "status", "--write-out=json"]).await?.json()
    }

    async fn expect_no_findings(&mut self, surveys: usize) -> anyhow::Result<()> {
        for _ in 0..surveys {
            self.wait(PAUSE).await?;
            let status = self.cluster_status().await?;
            ensure!(findings(&status).is_empty(), "a healthy cluster has findings: {status}");
            self.clients.state().count("healthy surveys", 1);
        }
        Ok(())
    }

    async fn expect_finding(&mut self, n: usize, fault: Fault) -> anyhow::Result<()> {
        let mut suspects = vec![self.name(n)];
        if let Fault::Cut(Cut::Between(peer) | Cut::Refused(peer) | Cut::LargePackets(peer)) = fault
        {
            suspects.push(self.name(peer));
        }
        let status = self.cluster_status().await?;
        let found = findings(&status);
        self.note(format!("found {found:?}"));
        judge(&found, fault, &suspects).with_context(|| status.to_string())?;
        self.clients.state().count("diagnoses", u64::from(acceptable(fault).is_some()));

        // A member that is restarting, or has lossy links, may be healthy now and not a moment later.
        if acceptable(fault).is_none() || fault == Fault::Cut(Cut::Clients) {
            return Ok(());
        }
        let tolerated = status["failures_tolerated"].as_u64().context("no tolerance is given")?;
        self.stop_what_is_allowed(n, usize::try_from(tolerated)?).await
    }

    /// Kills as many other members as are tolerated, or else one that `can-stop` allows. Writes must go on.
    async fn stop_what_is_allowed(
        &mut self,
        faulty: usize,
        tolerated: usize,
    ) -> anyhow::Result<()> {
        let mut others = self.others(faulty);
        others.shuffle(&mut self.dice);
        let mut victims = others[..tolerated].to_vec();
        for n in others {
            let args = ["ctl", "member", "can-stop", &self.name(n)];
            if victims.is_empty() && self.invoke(&args).await?.status.success() {
                victims.push(n);
            }
        }

        self.note(format!("stopping {victims:?}"));
        self.clients.state().count("allowed stops", victims.len() as u64);
        self.kill_at_once(&victims).await?;
        self.until_writes_go_on().await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_diagnosis_needs_the_right_member_and_cause_and_blames_nobody_else() {
        let (hung, symptom) = (("wal_stalled", Some("m1")), ("no_tolerance", None));
        for (found, is_right) in [
            (&[hung, symptom][..], true),
            (&[symptom], false),
            (&[("member_not_serving", Some("m1"))], false),
            (&[("wal_stalled", Some("m2"))], false),
            (&[hung, ("link_failing", Some("m2"))], false),
        ] {
            assert_eq!(
                judge(found, Fault::HungDisk, &["m1".to_owned()]).is_ok(),
                is_right,
                "{found:?}"
            );
        }
    }
}
