//! Revisions that are not writes of the ledger, and the states that online restores and rollbacks bring back.

use super::{KEYS, Ledger, key};
use anyhow::{Context as _, bail, ensure};
use drystone_api::mvccpb::KeyValue;
use std::ops::RangeInclusive;

impl Ledger {
    /// Notes that one log entry took these revisions. None is a write, and clients can only see the last.
    pub(crate) fn skip(&mut self, revisions: RangeInclusive<i64>) -> anyhow::Result<()> {
        ensure!(!revisions.is_empty(), "the revision does not move forward");
        if let Some((at, number)) = self.writes.range(revisions.clone()).next() {
            bail!("write {number} has the skipped revision {at}");
        }
        self.newest = self.newest.max(*revisions.end());
        self.gaps.push(revisions);
        Ok(())
    }

    /// Notes that `revision` directly follows `previous`, and has these `pairs`. Apart from their mod
    /// revisions, they must be exactly those of revision `source`.
    pub(crate) fn switch(
        &mut self,
        previous: i64,
        revision: i64,
        source: i64,
        pairs: &[KeyValue],
    ) -> anyhow::Result<()> {
        self.skip(previous + 1..=revision)?;
        for pair in pairs {
            self.check_restored(pair, source)?;
            ensure!(pair.mod_revision <= revision, "a restored key is newer than the restore");
        }
        self.check_versions(source, pairs)?;
        self.check_mod_revisions(previous, pairs)?;
        self.switches.insert(revision, pairs.to_vec());
        Ok(())
    }

    /// Notes that `utl recover` has kept the writes up to `oldest` or later, and has then skipped to `revision`.
    pub(crate) fn recover(
        &mut self,
        oldest: i64,
        revision: i64,
        pairs: &[KeyValue],
    ) -> anyhow::Result<()> {
        ensure!(
            revision > self.newest + 1,
            "revision {revision} follows the acknowledged {}",
            self.newest
        );

        // Every key has a new mod revision, so only the versions tell which writes were kept.
        let kept = std::iter::once(oldest)
            .chain(self.unskipped_after(oldest))
            .take(self.values.len() + 1)
            .find(|at| self.check_versions(*at, pairs).is_ok())
            .with_context(|| format!("the recovery lacks writes up to revision {oldest}"))?;

        self.check_mod_revisions(self.newest, pairs)?;
        self.go_back(kept);
        self.switch(kept, revision, kept, pairs)
    }

    /// No key may have a lower mod revision than it had at revision `before`.
    fn check_mod_revisions(&self, before: i64, pairs: &[KeyValue]) -> anyhow::Result<()> {
        for pair in pairs {
            let written =
                self.writes.range(..=before).rfind(|(_, number)| key(**number) == pair.key);
            let restored = self.base(before).1.iter().find(|it| it.key == pair.key);
            let seen =
                written.map(|(at, _)| *at).max(restored.map(|it| it.mod_revision)).unwrap_or(0);
            ensure!(
                pair.mod_revision >= seen,
                "a mod revision falls from {seen} to {}",
                pair.mod_revision
            );
        }
        Ok(())
    }

    pub(super) fn gap_at(&self, revision: i64) -> Option<&RangeInclusive<i64>> {
        self.gaps.iter().find(|gap| gap.contains(&revision))
    }

    /// Jumps over the gaps, because a recovery skips billions of revisions.
    fn unskipped_after(&self, start: i64) -> impl Iterator<Item = i64> {
        let next = |at: &i64| Some(self.gap_at(at + 1).map_or(at + 1, |gap| *gap.end()));
        std::iter::successors(next(&start), next).filter(|at| self.gap_at(*at).is_none())
    }

    /// The last switch up to `revision`, with its keys. The empty store counts as the first.
    pub(super) fn base(&self, revision: i64) -> (i64, &[KeyValue]) {
        match self.switches.range(..=revision).next_back() {
            Some((at, pairs)) => (*at, pairs.as_slice()),
            None => (1, &[]),
        }
    }

    /// Each revision since the last switch has raised one version by one, unless it was skipped.
    pub(super) fn check_versions(&self, revision: i64, pairs: &[KeyValue]) -> anyhow::Result<()> {
        let is_visible = self.gap_at(revision).is_none_or(|gap| *gap.end() == revision);
        ensure!(is_visible, "it shows the skipped revision {revision}");

        let (start, base) = self.base(revision);
        let gaps = self.gaps.iter().filter(|gap| *gap.start() > start && *gap.end() <= revision);
        let skipped: i64 = gaps.map(|gap| gap.end() - gap.start() + 1).sum();
        let sum = |pairs: &[KeyValue]| pairs.iter().map(|pair| pair.version).sum::<i64>();
        let puts = sum(pairs);
        let expected = sum(base) + revision - start - skipped;
        ensure!(puts == expected, "at revision {revision} the versions add up to {puts}");
        Ok(())
    }

    /// Replays the key up to `source`. A revision that no client has seen may be any open write.
    fn check_restored(&self, pair: &KeyValue, source: i64) -> anyhow::Result<()> {
        let number = self.number_of(pair).context("nobody wrote a restored value")?;
        let (start, base) = self.base(source);
        let first = base.iter().find(|it| it.key == pair.key);
        let mut may_be_last = first.is_some_and(|it| it.value == pair.value);
        let mut version = first.map_or(0, |it| it.version);
        let mut unseen = 0;

        for at in self.unskipped_after(start).take_while(|at| *at <= source) {
            match self.writes.get(&at) {
                Some(other) if other % KEYS == number % KEYS => {
                    may_be_last = *other == number;
                    version += 1;
                }
                Some(_) => {}
                None => {
                    may_be_last |= self.open.contains(&number);
                    unseen += 1;
                }
            }
        }

        ensure!(may_be_last, "write {number} is not part of revision {source}");
        let has_version = (version..=version + unseen).contains(&pair.version);
        ensure!(has_version, "write {number} is restored with version {}", pair.version);
        let is_same_key = self.created.get(&pair.key).is_none_or(|at| *at == pair.create_revision);
        ensure!(is_same_key, "write {number} is restored with another create revision");
        Ok(())
    }
}
