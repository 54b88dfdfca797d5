//! When revisions were current, by one member's clock. No answer of the store depends on it.

use drystone_common::varint;

const SPANS_MAX: usize = 16_384;
/// When there are too many spans, gaps of up to this fraction of their age are left between them.
const AGE_PER_GAP: u64 = 250;
/// A member that recorded nothing for longer may have missed revisions.
const SILENCE_MS_MAX: u64 = 2_000;
const YEAR_MS: u64 = 365 * 24 * 3_600_000;
const YEAR_2025_MS: u64 = 1_735_689_600_000;

/// A bounded record of when revisions were current. Times are milliseconds since 1970.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RevisionTimes {
    /// Revisions and times never fall.
    spans: Vec<Span>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Span {
    revision: i64,
    from_ms: u64,
    until_ms: u64,
}

impl RevisionTimes {
    /// Records the current revision. Call this after each change and at least once per second, but
    /// not while the member is out of contact with its cluster.
    pub fn record(&mut self, revision: i64, now_ms: u64) {
        // A machine without a clock battery starts in the distant past, until its clock is set.
        let is_unset = |last: &Span| now_ms < YEAR_2025_MS && now_ms + YEAR_MS < last.until_ms;
        if self.spans.last().is_some_and(|last| last.revision <= revision && is_unset(last)) {
            return;
        }

        // The clock was set back, or the member has another history now.
        while self.spans.pop_if(|last| last.from_ms >= now_ms || last.revision > revision).is_some()
        {
        }
        if let Some(last) = self.spans.last_mut()
            && now_ms.saturating_sub(last.until_ms) <= SILENCE_MS_MAX
        {
            last.until_ms = now_ms;
            if last.revision == revision {
                return;
            }
        }
        if self.spans.len() >= SPANS_MAX {
            self.thin_out(now_ms);
        }
        self.spans.push(Span { revision, from_ms: now_ms, until_ms: now_ms });
    }

    fn thin_out(&mut self, now_ms: u64) {
        let mut kept = 0;
        for at in 1..self.spans.len() {
            let is_needed = self.spans.get(at + 1).is_none_or(|next| {
                next.from_ms - self.spans[kept].until_ms > (now_ms - next.from_ms) / AGE_PER_GAP
            });
            if is_needed {
                kept += 1;
                self.spans[kept] = self.spans[at];
            }
        }
        self.spans.truncate(kept + 1);
        self.spans.drain(..self.spans.len().saturating_sub(SPANS_MAX / 4 * 3));
    }

    /// The newest revision known to have been written by `time_ms`, and the latest time (up to
    /// `time_ms`) at which that revision is known to have been current.
    #[must_use]
    pub fn revision_at(&self, time_ms: u64) -> Option<(i64, u64)> {
        let span =
            self.spans[..self.spans.partition_point(|span| span.from_ms <= time_ms)].last()?;
        Some((span.revision, span.until_ms.min(time_ms)))
    }

    /// When a revision was written, or up to [`RevisionTimes::resolution_ms`] later.
    #[must_use]
    pub fn time_of(&self, revision: i64) -> Option<u64> {
        let at = self.spans.partition_point(|span| span.revision < revision);
        let before = self.spans[..at].last()?;
        let span = self.spans.get(at)?;
        (span.from_ms - before.until_ms <= self.resolution_ms(span.from_ms)).then_some(span.from_ms)
    }

    /// The longest gap around `time_ms`, unless the member was away then.
    #[must_use]
    pub fn resolution_ms(&self, time_ms: u64) -> u64 {
        let age_ms = self.spans.last().map_or(0, |last| last.until_ms.saturating_sub(time_ms));
        SILENCE_MS_MAX + age_ms / AGE_PER_GAP
    }

    /// Encodes three varints per span (the revision increase, the gap before the span, and its
    /// length), followed by their CRC-32C.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        let mut last = Span::default();
        for span in &self.spans {
            varint::put(&mut out, span.revision.abs_diff(last.revision));
            varint::put(&mut out, span.from_ms - last.until_ms);
            varint::put(&mut out, span.until_ms - span.from_ms);
            last = *span;
        }
        out.extend(crc32c::crc32c(&out).to_le_bytes());
        out
    }

    /// `None` if the bytes are corrupted.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let (mut rest, checksum) = bytes.split_last_chunk()?;
        if crc32c::crc32c(rest) != u32::from_le_bytes(*checksum) {
            return None;
        }
        let mut spans = Vec::new();
        let mut last = Span::default();
        while !rest.is_empty() && spans.len() < SPANS_MAX {
            let mut next = || varint::take(&mut rest);
            let revision = last.revision.checked_add_unsigned(next()?)?;
            let from_ms = last.until_ms.checked_add(next()?)?;
            last = Span { revision, from_ms, until_ms: from_ms.checked_add(next()?)? };
            spans.push(last);
        }
        Some(Self { spans })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn recorded(all: impl IntoIterator<Item = (i64, u64)>) -> RevisionTimes {
        let mut times = RevisionTimes::default();
        all.into_iter().for_each(|(revision, now_ms)| times.record(revision, now_ms));
        times
    }

    #[test]
    fn nothing_is_claimed_about_a_time_when_the_member_was_away() {
        let times = recorded([(5, 1_000), (5, 2_500), (7, 4_000), (8, 4_000), (20, 60_000)]);
        assert_eq!(times.revision_at(999), None);
        assert_eq!(times.revision_at(3_999), Some((5, 3_999)));
        assert_eq!(times.revision_at(30_000), Some((8, 4_000)));
        let known = [5, 6, 8, 9, 21].map(|revision| times.time_of(revision));
        assert_eq!(known, [None, Some(4_000), Some(4_000), None, None]);
    }

    #[test]
    fn a_start_with_the_clock_in_1970_keeps_the_recorded_times() {
        let now = YEAR_2025_MS + YEAR_MS;
        let times = recorded([(5, now), (6, now + 1_000), (7, 9_000), (8, now + 60_000)]);
        assert_eq!(times.time_of(6), Some(now + 1_000));
        assert_eq!(times.time_of(7), None);
        assert_eq!(times.revision_at(u64::MAX), Some((8, now + 60_000)));
    }

    #[test]
    fn a_busy_day_keeps_its_resolution_and_never_names_a_later_revision() {
        let times = recorded((1..=2_000_000).map(|n: i64| (n, n.unsigned_abs() * 50)));
        assert!(times.spans.len() <= SPANS_MAX && times.encode().len() < 80_000);
        for revision in (2..2_000_000i64).step_by(97) {
            let time_ms = revision.unsigned_abs() * 50;
            let (found, until_ms) = times.revision_at(time_ms).unwrap();
            assert!(found <= revision && time_ms - until_ms <= times.resolution_ms(time_ms));
            assert!(times.time_of(revision).unwrap() - time_ms <= times.resolution_ms(time_ms));
        }
    }

    proptest! {
        #[test]
        fn clocks_and_revisions_may_fall(all in prop::collection::vec((1..50i64, 0..20_000u64), 1..40)) {
            let times = recorded(all.clone());
            let last = all[all.len() - 1];
            prop_assert_eq!(times.revision_at(u64::MAX), Some(last));
            prop_assert_eq!(RevisionTimes::decode(&times.encode()), Some(times));
        }

        #[test]
        fn no_bytes_cause_a_panic(mut bytes: Vec<u8>, revision in 1..i64::MAX, now_ms: u64) {
            bytes.extend(crc32c::crc32c(&bytes).to_le_bytes());
            let mut times = RevisionTimes::decode(&bytes).unwrap_or_default();
            times.record(revision, now_ms);
            prop_assert!(times.time_of(revision) <= Some(now_ms));
            bytes[0] ^= 1;
            prop_assert_eq!(RevisionTimes::decode(&bytes), None);
        }
    }
}
