//! Three members, each of which runs etcd or Drystone, and what must always hold for them.

use super::etcd_bugs::Evidence;
use super::log::Log;
use crate::operator::cluster::Operator;
use anyhow::{bail, ensure};
use drystone_cluster::{Member, Program, Stop};
use rand::SeedableRng as _;
use rand::rngs::SmallRng;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{Read as _, Seek as _, SeekFrom};

pub(super) const MEMBERS: usize = 3;
/// Entries between two snapshots of a member, and how many it keeps before the last one.
pub(super) const LOG_ENTRIES: u64 = 100;
// Messages about damaged or diverged data. The test below fails if one is reworded.
const QUARANTINED: &str = "quarantined and serves no clients";
const DIVERGED: &str = "differs from a peer's data";
/// No member may log one of these.
const FORBIDDEN: [&str; 8] = [
    r#""level":"panic""#,
    r#""level":"fatal""#,
    "panic: ",
    "fatal error: ",
    "panicked at",
    QUARANTINED,
    DIVERGED,
    // Only etcd 3.5 logs this. `verify` finds the alarms of every version in the members' status.
    "alarm raised",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Etcd,
    Drystone,
}

pub(super) struct Fleet<'a> {
    pub(super) operator: &'a mut Operator,
    pub(super) etcd: Program,
    pub(super) random: SmallRng,
    pub(super) log: Log,
    pub(super) evidence: Evidence,
    pub(super) happened: BTreeMap<String, u64>,
    /// Where the output of each member's last process begins in its file.
    output_from: [u64; MEMBERS],
}

impl<'a> Fleet<'a> {
    /// Takes over a cluster of etcd.
    pub(super) fn new(operator: &'a mut Operator, drystone: Program, seed: u64) -> Self {
        operator.setup.flags.push("--initial-cluster-state=existing".to_owned());
        Fleet {
            etcd: std::mem::replace(&mut operator.setup.program, drystone),
            operator,
            random: SmallRng::seed_from_u64(seed),
            log: Log::default(),
            evidence: Evidence::default(),
            happened: BTreeMap::new(),
            output_from: [0; MEMBERS],
        }
    }

    pub(super) fn member(&self, n: usize) -> &Member {
        &self.operator.nodes[n].process
    }

    pub(super) fn kind(&self, n: usize) -> Kind {
        if self.operator.nodes[n].program == self.etcd { Kind::Etcd } else { Kind::Drystone }
    }

    /// Prints and counts what has happened to a member.
    pub(super) fn count(&mut self, n: usize, what: impl Into<String>) {
        let what = what.into();
        eprintln!(
            "mixed: {:.1?}: {}: {what}",
            self.operator.begun.elapsed(),
            self.member(n).name()
        );
        *self.happened.entry(what).or_default() += 1;
    }

    /// What the member's last process has logged.
    pub(super) fn output(&self, n: usize) -> anyhow::Result<String> {
        let mut file = File::open(self.member(n).log_path())?;
        let mut bytes = Vec::new();
        file.seek(SeekFrom::Start(self.output_from[n]))?;
        file.read_to_end(&mut bytes)?;
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    }

    /// Chooses the program of a stopped member.
    pub(super) fn install(&mut self, n: usize, kind: Kind) -> anyhow::Result<()> {
        let program = if kind == Kind::Etcd { &self.etcd } else { &self.operator.setup.program };
        self.operator.nodes[n].program = program.clone();
        self.output_from[n] = self.member(n).log_path().metadata()?.len();
        Ok(())
    }

    pub(super) fn start(&mut self, n: usize, kind: Kind) -> anyhow::Result<()> {
        self.install(n, kind)?;
        self.operator.start(n)
    }

    pub(super) async fn stop(&mut self, n: usize, how: Stop) -> anyhow::Result<()> {
        self.operator.nodes[n].stop(how).await?;
        self.examine(n, how)
    }

    /// Checks how a member has ended, and reads its log.
    pub(super) fn examine(&mut self, n: usize, how: Stop) -> anyhow::Result<()> {
        self.operator.nodes[n].check_end(how)?;
        self.check_output(n)?;
        if self.kind(n) == Kind::Etcd {
            self.evidence.read(&self.output(n)?);
        }
        self.log.read(&self.operator.nodes[n].data_dir())
    }

    fn check_output(&self, n: usize) -> anyhow::Result<()> {
        match self.output(n)?.lines().find(|line| FORBIDDEN.iter().any(|it| line.contains(it))) {
            Some(line) => bail!("{} ({:?}) logged: {line}", self.member(n).name(), self.kind(n)),
            None => Ok(()),
        }
    }

    /// Waits until all members serve, and checks their output, alarms and hashes. Gives revision and hash.
    pub(super) async fn verify(&mut self) -> anyhow::Result<(i64, u32)> {
        let hash = self.operator.check_hashes(None).await?;
        for n in 0..MEMBERS {
            self.check_output(n)?;
            let mut errors = self.operator.status(n).await?.errors;
            errors.retain(|error| !error.contains("no leader"));
            ensure!(errors.is_empty(), "{} reports {errors:?}", self.member(n).name());
        }

        let leader = self.operator.until_there_is_a_leader().await?;
        let (kind, is_mixed) =
            (self.kind(leader), (1..MEMBERS).any(|n| self.kind(n) != self.kind(0)));
        let cluster = if is_mixed { "a mixed cluster" } else { "only its kind" };
        *self.happened.entry(format!("checks while {kind:?} led {cluster}")).or_default() += 1;
        Ok(hash)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A passing run never sees these messages, so it cannot notice that they no longer match.
    #[test]
    fn drystone_still_logs_the_forbidden_messages() {
        let server = concat!(env!("CARGO_MANIFEST_DIR"), "/../../crates/drystone-server/src");
        for (file, message) in [
            ("member/quarantine.rs", QUARANTINED),
            ("integrity/digest.rs", DIVERGED),
            ("migration/agreement.rs", DIVERGED),
        ] {
            let source = std::fs::read_to_string(format!("{server}/{file}")).expect(file);
            let mut calls = source.split("error!(").skip(1).filter_map(|it| it.split_once(");"));
            let is_logged = calls.any(|(arguments, _)| arguments.contains(message));
            assert!(is_logged, "{file} no longer logs {message:?}: update FORBIDDEN");
        }
    }
}
