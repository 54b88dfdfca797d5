//! Replaces a leader that sends heartbeats but makes no progress.
//!
//! Heartbeats need no disk, so a leader with a hung one would otherwise keep its followers from electing a new one
//! (etcd issue 15247). But a stall alone is no reason for an election: on overloaded shared storage every member
//! stalls, and a slow leader is better than none.
//!
//! So the leader says in its heartbeats for how long it has been stalled, and each follower judges whether it would
//! do better. It would not while it is part of the problem: its own disk is slow too, or the missing entry is still
//! arriving. Once the patience is over, the leader hands over if enough followers would do better. It cannot do that if
//! its entries do not arrive, so those followers then challenge it with a pre-vote.

use super::Node;
use super::peers::{Follower, LAG_TICKS, is_majority};
use super::progress::{Pace, Progress};
use super::stall::Side;
use drystone_probe::{mark, mutant};
use drystone_raft::{Message, MessageKind, PeerStatus, Role};
use drystone_types::{LogIndex, MemberId, Term};

/// After so many calm election timeouts, an election counts as having helped.
const CALM_TIMEOUTS: usize = 3;
/// How often the patience doubles at most.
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

/// What has had work and has finished none of it, and for how many ticks.
#[derive(Clone, Copy, Debug, Default)]
pub struct StalledTicks {
    /// The log has not synced what it was given.
    pub log: usize,
    /// The apply side has not applied what it was given.
    pub apply: usize,
    /// No leader has committed a write.
    pub commits: usize,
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
    /// Ticks in a row with a leader that was not stalled for longer than an election timeout.
    calm_ticks: usize,
    deposed_ticks: usize,
    /// The time without a committed write. Unlike a leader's notice, it continues through elections.
    outage_ticks: usize,
    /// The commit index, as of the last tick.
    commit: LogIndex,
}

impl Watchdog {
    /// Also true while it still leads: Raft asks for pre-votes as soon as it is deposed.
    pub(super) fn stays_out_of_elections(&self) -> bool {
        self.deposed_ticks > 0
    }
}

impl<R> Node<R> {
    /// Sets a count that grows while a large message or a snapshot is arriving. It tells a slow link from one that
    /// drops large packets.
    pub fn set_bytes_arrived(&mut self, bytes: u64) {
        self.watchdog.bytes_arrived = bytes;
    }

    /// For how long the work of this member has made no progress.
    #[must_use]
    pub fn stalled_ticks(&self) -> StalledTicks {
        StalledTicks {
            log: self.stall.log.waiting_ticks(),
            apply: self.stall.apply.waiting_ticks(),
            commits: self.watchdog.notice.awaited.map_or(0, |_| self.watchdog.outage_ticks),
        }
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
        self.count_calm_tick();
        self.count_outage_tick();
        self.count_idle_tick();

        // The leader gets one tick for a hand-over, which is smoother than an election. A follower that has the awaited
        // entry would win with its longer log, although it may share the leader's fault. So the others go first.
        let has_entry = self.lacks_awaited_entry() == Some(false);
        let delay_ticks = if has_entry { self.patience_ticks() } else { 1 };
        self.set_challenging(self.would_do_better(self.patience_ticks() + delay_ticks));
    }

    /// The one threshold for replacing a stalled leader.
    fn patience_ticks(&self) -> usize {
        let doublings = self.watchdog.futile_elections.saturating_sub(1).min(DOUBLINGS_MAX);
        let halves = if mutant!("member.short_stall_deposes_leader") { 1 } else { 3 };
        (self.replica.election_ticks() * halves / 2) << doublings
    }

    /// Whether this follower has waited for its stalled leader for more than so many ticks, and is much faster.
    fn would_do_better(&self, ticks: usize) -> bool {
        let watchdog = &self.watchdog;
        let Notice { stalled_ticks, awaited } = watchdog.notice;
        let waited = stalled_ticks.min(watchdog.idle_ticks);
        let is_faster = watchdog.log.beats(waited)
            && (awaited.is_some() || watchdog.apply.applies_faster(waited));

        self.replica.role() != Role::Leader
            && waited > ticks
            && (is_faster || mutant!("member.slow_follower_challenges"))
    }

    /// Whether this follower would take over from its leader. `None` unless that is stalled.
    pub(super) fn would_take_over(&self) -> Option<bool> {
        let ticks = self.replica.election_ticks();
        let is_stalled = self.watchdog.notice.stalled_ticks > ticks;
        let is_sound = !self.is_quarantined && !self.has_lost_entries();
        is_stalled.then(|| is_sound && self.would_do_better(ticks))
    }

    fn is_out_of_patience(&self) -> bool {
        self.replica.role() == Role::Leader
            && self.watchdog.notice.stalled_ticks > self.patience_ticks()
            && !mutant!("member.stalled_leader_waits")
    }

    /// Whether this leader is stalled beyond the patience, and a follower that would take over could be elected.
    /// A hand-over that has begun continues for as long as the stall does.
    pub(super) fn is_replaceable(&self) -> bool {
        if !self.is_out_of_patience() {
            return false;
        }

        let (status, awaited) = (self.replica.status(), self.watchdog.notice.awaited);
        let connected = Vec::from_iter(self.connected.voters(&status));
        let willing = Vec::from_iter(connected.iter().filter(|(_, it)| !it.report.declines));
        // While commits continue, the followers' logs evidently work.
        let followers = if awaited.is_none() { connected.len() } else { willing.len() };
        let has_votes = is_majority(followers + usize::from(!self.is_stalled(Side::Log)), &status);

        let is_successor = |(peer, follower): &&(&PeerStatus, &Follower)| {
            // etcd does not report its applied index.
            let has_applied = follower.report.applied.unwrap_or(peer.matched) > self.applied;
            self.connected.reaches_as_many(peer, &status)
                && awaited.map_or(has_applied, |it| peer.matched >= it)
        };

        self.hand_over.as_ref().is_some_and(|it| !it.is_optional)
            || has_votes && !self.is_left_to_followers() && willing.iter().any(is_successor)
            || mutant!("member.slow_leader_steps_down")
    }

    /// Hands over to a challenger that lacks only this leader's vote. It may reach voters that this leader does not.
    pub(super) fn support_challenger(&mut self, challenger: MemberId) {
        let can_vote = !self.is_stalled(Side::Log) && self.hand_over.is_none();
        if self.is_out_of_patience() && can_vote && !self.is_left_to_followers() {
            mark!("member.challenger_supported");
            self.hand_over_only_to(challenger);
        }
    }

    /// If the awaited entry is slow to arrive, a successor would begin its transfer again. If it is dropped, a follower
    /// that has it may share that fault. So those that lack it decide, with a challenge, unless they are stalled.
    fn is_left_to_followers(&self) -> bool {
        let (status, awaited) = (self.replica.status(), self.watchdog.notice.awaited);
        let may_get_entry = |(peer, follower): (&PeerStatus, &Follower)| {
            awaited.is_some_and(|it| peer.matched < it) && !follower.report.is_stalled
        };
        !self.is_stalled(Side::Log) && self.connected.voters(&status).any(may_get_entry)
    }

    /// Whether this follower lacks the entry that its leader cannot commit. `None` if commits are not stalled.
    fn lacks_awaited_entry(&self) -> Option<bool> {
        // Its log may end with entries of an earlier leader, so only its own leader's entries count.
        let has_term = self.replica.last_term() == self.replica.term();
        self.watchdog.notice.awaited.map(|awaited| self.replica.last_index() < awaited || !has_term)
    }

    fn follow_term(&mut self) {
        let (patience_ticks, watchdog) = (self.patience_ticks(), &mut self.watchdog);
        if std::mem::replace(&mut watchdog.term, self.replica.term()) == self.replica.term() {
            return;
        }
        // If no leader can do better, elections only interrupt the work.
        if watchdog.notice.stalled_ticks >= patience_ticks {
            watchdog.futile_elections = watchdog.futile_elections.saturating_add(1);
        }
        watchdog.notice = Notice::default();
        watchdog.commits = Progress::default();
        watchdog.is_challenging = false;
    }

    fn own_notice(&mut self) -> Notice {
        let commits = &mut self.watchdog.commits;
        commits
            .given(self.replica.last_index().0 + u64::from(mutant!("member.idle_leader_stalls")));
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

    fn count_calm_tick(&mut self) {
        let (watchdog, election_ticks) = (&mut self.watchdog, self.replica.election_ticks());
        let stalled_ticks = watchdog.notice.stalled_ticks;
        let is_calm = self.replica.leader().is_some() && stalled_ticks <= election_ticks;
        watchdog.calm_ticks = if is_calm { watchdog.calm_ticks.saturating_add(1) } else { 0 };
        if watchdog.calm_ticks > CALM_TIMEOUTS * election_ticks {
            watchdog.futile_elections = 0;
        }
    }

    fn count_outage_tick(&mut self) {
        let (watchdog, election_ticks) = (&mut self.watchdog, self.replica.election_ticks());
        let stalled_ticks = watchdog.notice.stalled_ticks;

        // A term's first entry is empty, and passes where large packets do not.
        let commit = self.replica.commit();
        let has_written = std::mem::replace(&mut watchdog.commit, commit) < commit
            && self.replica.term_at(LogIndex(commit.0 - 1)) == self.replica.term_at(commit);
        let is_idle = watchdog.calm_ticks > election_ticks && watchdog.notice.awaited.is_none();
        let ticks = if has_written || is_idle { 0 } else { watchdog.outage_ticks + 1 };
        watchdog.outage_ticks = ticks.max(watchdog.notice.awaited.map_or(0, |_| stalled_ticks));
    }

    fn count_idle_tick(&mut self) {
        let lacks_entry = self.lacks_awaited_entry() == Some(true);
        let watchdog = &mut self.watchdog;
        let received = (watchdog.bytes_arrived, self.replica.last_index());
        let has_received = std::mem::replace(&mut watchdog.received, received) != received
            && !mutant!("member.slow_link_deposes_leader");

        let is_catching_up = lacks_entry && (has_received || self.replica.has_apply_backlog());
        watchdog.idle_ticks =
            if is_catching_up { 0 } else { watchdog.idle_ticks.saturating_add(1) };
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
