//! `top`: the calls of one second on all members, added up.

use crate::cluster::Cluster;
use crate::error::Result;
use crate::text::escape;
use drystone_api::drystonepb::{CallSample, LoadRequest, WatchStream};
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// The load of a cluster.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Load {
    /// Their figures are for one second.
    samples: Vec<CallSample>,
    /// The watch streams that lag most, descending, with the names of their members.
    pub watch_streams: Vec<(String, WatchStream)>,
    /// The watchers of all streams.
    pub watchers: u64,
    /// Why members are not included.
    pub missing: Vec<String>,
}

/// What calls are added up by.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Grouping {
    /// User and host.
    Client,
    /// User, host and port.
    Connection,
    /// The method.
    Method,
    /// The first key up to a slash, with at most so many names.
    Prefix(usize),
    /// The first key.
    Key,
}

/// What groups are sorted by.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Measure {
    /// The greater of the shares in all calls and in all bytes.
    Share,
    /// [`Rate::calls`].
    Calls,
    /// [`Rate::bytes`].
    Bytes,
    /// [`Rate::seconds`].
    Time,
}

impl Measure {
    /// All of them with their names, the default first.
    pub const NAMED: &[(&str, Self)] = &[
        ("share", Self::Share),
        ("calls", Self::Calls),
        ("bytes", Self::Bytes),
        ("time", Self::Time),
    ];
}

/// The calls of a group in one second.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct Rate {
    /// Calls that ended, and messages that were sent on streams.
    pub calls: f64,
    /// Bytes of their requests and responses.
    pub bytes: f64,
    /// The sum of their durations, waits included.
    pub seconds: f64,
}

impl Rate {
    fn add(&mut self, sample: &CallSample) {
        self.calls += sample.calls;
        self.bytes += sample.bytes;
        self.seconds += sample.seconds;
    }

    /// Calls, bytes and time for people.
    #[must_use]
    #[expect(clippy::cast_possible_truncation, reason = "parts of a byte are not shown")]
    pub fn texts(&self) -> [String; 3] {
        let time = match self.seconds {
            ..1.0 => format!("{:.1} ms", self.seconds * 1e3),
            seconds => format!("{seconds:.1} s"),
        };
        [format!("{:.0}", self.calls), drystone_go::format_bytes(self.bytes.round() as u64), time]
    }

    /// Its part of `total`, from 0 to 1.
    #[must_use]
    pub fn share(&self, total: &Self, measure: Measure) -> f64 {
        let share = match measure {
            Measure::Share => (self.calls / total.calls).max(self.bytes / total.bytes),
            Measure::Calls => self.calls / total.calls,
            Measure::Bytes => self.bytes / total.bytes,
            Measure::Time => self.seconds / total.seconds,
        };
        if share.is_nan() { 0.0 } else { share }
    }
}

impl Cluster {
    /// Measures for a second.
    ///
    /// # Errors
    /// If no member reports its load.
    pub async fn load(&self) -> Result<Load> {
        let asked = self
            .inspect_all(LoadRequest {}, |mut it, request| async move { it.load(request).await });
        let (answers, missing) = asked.await?;
        let mut load = Load { missing, ..Load::default() };
        for (member, answer) in answers {
            load.samples.extend(answer.samples.into_iter().map(|sample| CallSample {
                calls: sample.calls / answer.seconds,
                bytes: sample.bytes / answer.seconds,
                seconds: sample.seconds / answer.seconds,
                ..sample
            }));
            load.watchers += answer.watchers;
            load.watch_streams
                .extend(answer.watch_streams.into_iter().map(|it| (member.clone(), it)));
        }
        load.watch_streams.sort_by_key(|(_, it)| Reverse((it.lag_revisions, it.watchers)));
        Ok(load)
    }
}

impl Load {
    /// All calls.
    #[must_use]
    pub fn total(&self) -> Rate {
        let mut total = Rate::default();
        self.samples.iter().for_each(|sample| total.add(sample));
        total
    }

    /// The groups by their escaped names, the largest first.
    #[must_use]
    pub fn by(&self, grouping: Grouping, measure: Measure) -> Vec<(String, Rate)> {
        let mut groups = BTreeMap::<_, Rate>::new();
        for sample @ CallSample { address, user, method, key, .. } in &self.samples {
            let name = match grouping {
                Grouping::Client => {
                    Self::client(user, address.rsplit_once(':').unwrap_or_default().0)
                }
                Grouping::Connection => Self::client(user, address),
                Grouping::Method => escape(method.as_bytes()),
                Grouping::Prefix(_) | Grouping::Key if key.is_empty() => continue,
                Grouping::Prefix(_) if !key.contains(&b'/') => "(no slash)".to_owned(),
                Grouping::Prefix(depth) => escape(prefix(key, depth)),
                Grouping::Key => escape(key),
            };
            groups.entry(name).or_default().add(sample);
        }
        let (mut groups, total) = (Vec::from_iter(groups), self.total());
        groups.sort_by(|(_, a), (_, b)| {
            b.share(&total, measure).total_cmp(&a.share(&total, measure))
        });
        groups
    }

    /// The name of a client, such as `alice@10.0.0.7:51234`.
    #[must_use]
    pub fn client(user: &str, address: &str) -> String {
        let address = if address.is_empty() { "unix" } else { address };
        escape(format!("{user}{}{address}", if user.is_empty() { "" } else { "@" }).as_bytes())
    }
}

fn prefix(key: &[u8], depth: usize) -> &[u8] {
    let ends = (1..=key.len()).filter(|end| key[end - 1] == b'/');
    &key[..ends.take(depth.saturating_add(usize::from(key.starts_with(b"/")))).last().unwrap_or(0)]
}
