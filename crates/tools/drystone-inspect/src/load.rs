//! `top`: the calls on all members, added up.

mod window;

pub use window::LoadWindow;

use crate::cluster::{Cluster, inspection};
use crate::error::Result;
use crate::members::{Answered, ask_each};
use crate::text::escape;
use drystone_api::activitypb::activity_client::ActivityClient;
use drystone_api::activitypb::{Interval, RecentRequest};
use drystone_api::drystonepb::{CallSample, LoadRequest, WatchStream};
use drystone_common::text::leading_folders;
use std::cmp::Reverse;
use std::collections::BTreeMap;

const POLLING_METHODS: [&str; 5] = ["Identify", "MemberList", "Recent", "Status", "Survey"];
/// Of one method. An open tab of the console makes about two calls per second and member.
const POLLS_PER_SECOND_MAX: f64 = 100.0;

/// The load of a cluster.
#[derive(Clone, Debug, Default)]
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

/// One group of calls, by the name that [`Load::by`] gives it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scope {
    /// What the name is of.
    pub grouping: Grouping,
    /// The name.
    pub name: String,
}

impl Grouping {
    /// `None` if a call belongs to no such group.
    fn name_of(self, CallSample { address, user, method, key, .. }: &CallSample) -> Option<String> {
        Some(match self {
            Self::Client => Load::client(user, address.rsplit_once(':').unwrap_or_default().0),
            Self::Connection => Load::client(user, address),
            Self::Method => escape(method.as_bytes()),
            Self::Prefix(_) | Self::Key if key.is_empty() => return None,
            Self::Prefix(_) if !key.contains(&b'/') => "(no slash)".to_owned(),
            Self::Prefix(depth) => escape(leading_folders(key, depth)),
            Self::Key => escape(key),
        })
    }
}

/// What groups are sorted by.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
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
        let attempt = |transport, request| async move { inspection(transport).load(request).await };
        let Answered { answers, missing } =
            ask_each(&self.members().await?, LoadRequest {}, attempt).await?;
        let mut load = Load { missing, ..Load::default() };
        for (member, mut answer) in answers {
            divide(&mut answer.samples, answer.seconds);
            load.samples.extend(answer.samples);
            load.watchers += answer.watchers;
            load.watch_streams
                .extend(answer.watch_streams.into_iter().map(|it| (member.clone(), it)));
        }
        load.watch_streams.sort_by_key(|(_, it)| Reverse((it.lag_revisions, it.watchers)));
        Ok(load)
    }

    /// The largest groups of calls in a period of the last hour, and how many seconds of it the members know. The
    /// samples have hosts without ports, and folders instead of keys.
    ///
    /// # Errors
    /// If no member reports its load.
    pub async fn past_load(&self, from_ms: u64, to_ms: u64) -> Result<(Load, u64)> {
        let attempt = |transport, request| async move {
            ActivityClient::new(transport).recent(request).await
        };
        let Answered { answers, missing } =
            ask_each(&self.members().await?, RecentRequest { with_top_calls: true }, attempt)
                .await?;

        let mut load = Load { missing, ..Load::default() };
        let mut known_ms = 1;
        for (_, answer) in answers {
            let is_within =
                |it: &Interval| it.start_ms > 0 && it.end_ms > from_ms && it.start_ms < to_ms;
            let intervals = Vec::from_iter(answer.intervals.into_iter().filter(is_within));
            known_ms = known_ms
                .max(intervals.iter().map(|it| it.end_ms.saturating_sub(it.start_ms)).sum());
            load.samples.extend(intervals.into_iter().flat_map(|it| it.top_calls));
        }

        divide(&mut load.samples, known_ms as f64 / 1e3);
        Ok((load, known_ms / 1_000))
    }
}

/// Turns the figures of a period into those of one second.
fn divide(samples: &mut [CallSample], seconds: f64) {
    for sample in samples {
        sample.calls /= seconds;
        sample.bytes /= seconds;
        sample.seconds /= seconds;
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
        for sample in &self.samples {
            if let Some(name) = grouping.name_of(sample) {
                groups.entry(name).or_default().add(sample);
            }
        }
        let mut groups = Vec::from_iter(groups);
        let total = self.total();
        groups.sort_by(|(_, a), (_, b)| {
            b.share(&total, measure).total_cmp(&a.share(&total, measure))
        });
        groups
    }

    /// Keeps only the calls and the watch streams of one group.
    pub fn narrow_to(&mut self, Scope { grouping, name }: &Scope) {
        let is_in_scope = |sample: &CallSample| grouping.name_of(sample).as_ref() == Some(name);
        self.samples.retain(is_in_scope);
        self.watch_streams.retain(|(_, WatchStream { address, user, key, .. })| {
            let address = address.clone();
            let user = user.clone();
            let key = key.clone();
            is_in_scope(&CallSample {
                address,
                user,
                key,
                method: "Watch".to_owned(),
                ..CallSample::default()
            })
        });
    }

    /// Removes the calls with which the console and other tools poll the members, unless there are enough of them
    /// to be a load. Returns their rate.
    pub fn remove_polling(&mut self) -> Rate {
        let mut methods = self.by(Grouping::Method, Measure::Calls);
        methods.retain(|(name, rate)| {
            POLLING_METHODS.contains(&name.as_str()) && rate.calls < POLLS_PER_SECOND_MAX
        });

        let mut removed = Rate::default();
        let is_polling = |it: &mut CallSample| methods.iter().any(|(name, _)| *name == it.method);
        self.samples.extract_if(.., is_polling).for_each(|sample| removed.add(&sample));
        removed
    }

    /// The name of a client, such as `alice@10.0.0.7:51234`.
    #[must_use]
    pub fn client(user: &str, address: &str) -> String {
        let address = if address.is_empty() { "unix" } else { address };
        escape(format!("{user}{}{address}", if user.is_empty() { "" } else { "@" }).as_bytes())
    }
}
