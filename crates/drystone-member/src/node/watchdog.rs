//! Replaces a leader that sends heartbeats but makes no progress.
//!
//! A stalled leader hands over by itself only if it can see that others would do better (`stall.rs`). It cannot see
//! the voters that are cut off from it, nor why its entries do not arrive. So it also says in its heartbeats for how
//! long it has been stalled, and each follower decides for itself whether to challenge it with a pre-vote. A follower
//! stays patient while it is part of the problem: its own disk is slow too, or the missing entry is still arriving.

use super::Node;
use super::peers::LAG_TICKS;
use super::progress::{Pace, Progress};
use drystone_probe::{mark, mutant};
use drystone_raft::{Message, MessageKind, Role};
use drystone_types::{LogIndex, Term};

/// After so many election timeouts without a stall, an election counts as having helped.
const CALM_TIMEOUTS: usize = 3;
/// How often the wait for a challenge doubles at most.
const DOUBLINGS_MAX: u32 = 5;
/// How long a stalled leader that was deposed stays out of elections, in election timeouts. It may have the longest
/// log, and would win again.
const DEPOSED_TIMEOUTS: usize = 2;

/// What a leader says of itself in its heartbeats, in fields that Raft ignores there.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Notice {
    stalled_ticks: usize,
    /// The entry that it cannot commit. `None` if only its own log or apply side is stalled.
    awaited: Option<LogIndex>,
}

impl Notice {
    pub(super) fn of(heartbeat: &Message) -> Self {
        Self {
            stalled_ticks: usize::try_from(heartbeat.reject_hint.0).unwrap_or(usize::MAX),
            awaited: (heartbeat.index.0 > 0).then_some(heartbeat.index),
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Watchdog {
    /// The term that the next three fields belong to.
    term: Term,
    /// The leader's latest notice, also if this member is the leader.
    notice: Notice,
    commits: Progress,
    is_challenging: bool,
    log: Pace,
    apply: Pace,
    /// See [`Node::set_bytes_arrived`].
    bytes_arrived: u64,
    /// That count and the end of the log, as of the last tick.
    received: (u64, LogIndex),
    /// Ticks since this member last got closer to the awaited entry.
    idle_ticks: usize,
    /// Elections in a row that did not end the stall.
    futile_elections: u32,
    calm_ticks: usize,
    deposed_ticks: usize,
    outage: Outage,
}

/// The time without a committed write. Unlike a leader's notice, it continues through elections.
#[derive(Debug, Default)]
struct Outage {
    ticks: usize,
    commit: LogIndex,
    /// Ticks in a row with a leader that has reported no stalled commit.
    quiet_ticks: usize,
}

impl Watchdog {
    /// Also true while it still leads: Raft asks for pre-votes as soon as it is deposed.
    pub(super) fn stays_out_of_elections(&self) -> bool {
        self.deposed_ticks > 0
    }

    /// A little longer than the leader needs for a hand-over, which is smoother than an election.
    fn patience_ticks(&self, election_ticks: usize) -> usize {
        (election_ticks * 3 / 2) << self.futile_elections.saturating_sub(1).min(DOUBLINGS_MAX)
    }
}

impl<R> Node<R> {
    /// Sets a count that grows while a large message or a snapshot is arriving. It tells a slow link from one that
    /// drops large packets.
    #[doc(hidden)]
    pub fn set_bytes_arrived(&mut self, bytes: u64) {
        self.watchdog.bytes_arrived = bytes;
    }

    /// For how many ticks this member could not have completed a write: its own log has been stalled, or no leader
    /// has committed one.
    #[doc(hidden)]
    #[must_use]
    pub fn blocked_ticks(&self) -> usize {
        let Notice { stalled_ticks, awaited } = self.watchdog.notice;
        let uncommitted = awaited.map_or(0, |_| stalled_ticks.max(self.watchdog.outage.ticks));
        self.stall.log.waiting_ticks().max(uncommitted)
    }

    pub(super) fn heard_notice(&mut self, notice: Notice) {
        self.follow_term();
        self.watchdog.notice = notice;
        if notice.stalled_ticks == 0 {
            self.set_challenging(false);
        }
    }

    pub(super) fn mark_heartbeats(&self, messages: &mut [Message]) {
        let Notice { stalled_ticks, awaited } = self.watchdog.notice;
        if stalled_ticks == 0 || self.watchdog.term != self.replica.term() {
            return;
        }
        for heartbeat in messages.iter_mut().filter(|it| it.kind == MessageKind::Heartbeat) {
            heartbeat.reject_hint = LogIndex(stalled_ticks as u64);
            heartbeat.index = awaited.unwrap_or_default();
        }
    }

    /// Call it after both sides have counted the tick.
    pub(super) fn tick_watchdog(&mut self) {
        let election_ticks = self.replica.election_ticks();
        self.follow_term();
        if self.replica.role() == Role::Leader {
            self.watchdog.notice = self.own_notice();
            let is_stalled = self.watchdog.notice.stalled_ticks > election_ticks;
            self.watchdog.deposed_ticks =
                usize::from(is_stalled) * DEPOSED_TIMEOUTS * election_ticks;
        } else if self.replica.leader().is_none() && self.watchdog.notice.stalled_ticks > 0 {
            // If this was its own notice, it has stepped down for lack of a quorum, and may be needed again.
            (self.watchdog.notice, self.watchdog.deposed_ticks) = (Notice::default(), 0);
        } else {
            self.watchdog.deposed_ticks = self.watchdog.deposed_ticks.saturating_sub(1);
        }

        let watchdog = &mut self.watchdog;
        watchdog.log.follow(&self.stall.log, election_ticks);
        watchdog.apply.follow(&self.stall.apply, election_ticks);
        let is_calm = watchdog.notice.stalled_ticks == 0;
        watchdog.calm_ticks = if is_calm { watchdog.calm_ticks.saturating_add(1) } else { 0 };
        if watchdog.calm_ticks > CALM_TIMEOUTS * election_ticks {
            watchdog.futile_elections = 0;
        }

        self.count_outage_tick();
        self.count_idle_tick();
        self.set_challenging(self.has_lost_patience());
    }

    fn follow_term(&mut self) {
        let watchdog = &mut self.watchdog;
        if std::mem::replace(&mut watchdog.term, self.replica.term()) == self.replica.term() {
            return;
        }
        // If no leader can do better, elections only interrupt the work.
        if watchdog.notice.stalled_ticks > self.replica.election_ticks() {
            watchdog.futile_elections = watchdog.futile_elections.saturating_add(1);
        }
        watchdog.notice = Notice::default();
        watchdog.commits = Progress::default();
        watchdog.is_challenging = false;
    }

    fn own_notice(&mut self) -> Notice {
        let commits = &mut self.watchdog.commits;
        commits.given(self.replica.last_index().0);
        commits.done(self.replica.commit().0);
        commits.tick();

        let commit_ticks = commits.waiting_ticks();
        let own_ticks = self.stall.log.waiting_ticks().max(self.stall.apply.waiting_ticks());
        let notice = if commit_ticks >= own_ticks.min(self.replica.election_ticks()) {
            Notice { stalled_ticks: commit_ticks, awaited: Some(self.replica.commit().next()) }
        } else {
            Notice { stalled_ticks: own_ticks, awaited: None }
        };
        let is_silent =
            mutant!("member.stall_not_announced") || mutant!("member.stalled_leader_stays");
        if notice.stalled_ticks < LAG_TICKS || is_silent { Notice::default() } else { notice }
    }

    fn count_outage_tick(&mut self) {
        let Watchdog { notice, outage, .. } = &mut self.watchdog;
        let is_quiet = self.replica.leader().is_some() && notice.awaited.is_none();
        outage.quiet_ticks = if is_quiet { outage.quiet_ticks.saturating_add(1) } else { 0 };

        // A term's first entry is empty, and passes where large packets do not.
        let commit = self.replica.commit();
        let has_written = std::mem::replace(&mut outage.commit, commit) < commit
            && self.replica.term_at(LogIndex(commit.0 - 1)) == self.replica.term_at(commit);
        let is_over = has_written || outage.quiet_ticks > self.replica.election_ticks();
        outage.ticks = if is_over { 0 } else { outage.ticks.saturating_add(1) };
    }

    fn count_idle_tick(&mut self) {
        let watchdog = &mut self.watchdog;
        let last = self.replica.last_index();
        let received = (watchdog.bytes_arrived, last);
        let has_received = std::mem::replace(&mut watchdog.received, received) != received
            && !mutant!("member.slow_link_deposes_leader");

        // Its log may end with entries of an earlier leader, so only its own leader's entries count.
        let lacks_entry = watchdog.notice.awaited.is_some_and(|awaited| {
            last < awaited || self.replica.last_term() != self.replica.term()
        });
        let is_catching_up = lacks_entry && (has_received || self.replica.has_apply_backlog());
        watchdog.idle_ticks =
            if is_catching_up { 0 } else { watchdog.idle_ticks.saturating_add(1) };
    }

    fn has_lost_patience(&self) -> bool {
        let watchdog = &self.watchdog;
        let Notice { stalled_ticks, awaited } = watchdog.notice;
        let waited = stalled_ticks.min(watchdog.idle_ticks);
        let is_faster = watchdog.log.beats(waited)
            && (awaited.is_some() || watchdog.apply.applies_faster(waited));

        self.replica.role() != Role::Leader
            && waited > watchdog.patience_ticks(self.replica.election_ticks())
            && (is_faster || mutant!("member.slow_follower_challenges"))
    }

    fn set_challenging(&mut self, is_challenging: bool) {
        if !std::mem::replace(&mut self.watchdog.is_challenging, is_challenging) && is_challenging {
            mark!("member.leader_challenged");
            tracing::warn!(
                leader = %self.leadership.leader,
                "the leader is sending heartbeats but making no progress; checking whether the other \
                 members can elect a new one. Check the leader's disk, and whether large packets pass \
                 between the members"
            );
        }
        self.replica.challenge_leader(is_challenging);
    }
}
