//! The watch loop: events from the apply loop in, responses for every stream out.

use crate::watch::{EventBatch, watch_create};
use bytes::Bytes;
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb::WatchCreateRequest;
use drystone_machine::tenancy::Tenancy as _;
use drystone_machine::tenancy::{Lifecycle, Tenant};
use drystone_machine::{Auth, Identity, Need, convert};
use drystone_types::KeyRange;
use drystone_watch::{
    Allowance, Create, History, HistoryError, Hub, Response, Stats, StreamId, WatchId,
};
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// How long to wait for an input before the next round of a [`WatchLoop`].
pub const WATCH_TICK: Duration = Duration::from_millis(50);

/// The shortest wait for a tenant's turn, which may be overdue while a snapshot is installed.
const TURN_WAIT_MIN: Duration = Duration::from_millis(1);
/// A tenant's event rate with default or lower limits, in bytes per second.
const EVENT_RATE_MIN: u64 = 100_000_000;
/// More than the API servers of a control plane, each of which watches a key once.
const FREE_WATCHERS: usize = 8;

/// How much a stream takes now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Room {
    /// One more piece of about so many bytes.
    Bytes(usize),
    /// Nothing until it calls [`WatchLoop::pump`].
    Full,
    /// Nothing any more.
    Closed,
}

/// Why a [`WatchLoop`] closes a stream. Its client is expected to open another one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    /// See [`WatchLoop::end_with`].
    Login,
    /// A watcher was canceled because a restore or a tenant's quota took its history. etcd never cancels a watcher that
    /// keeps up, so some clients ignore that response, and would wait forever. Patroni up to 4.0.6 is one.
    History,
}

/// What is around a [`WatchLoop`]: the store, and the streams' ends towards clients.
pub trait WatchDriver {
    /// The end of one stream.
    type Outlet;
    /// Takes the events that were published since the last call.
    fn take_events(&mut self) -> EventBatch;
    /// The store that readers see, no older than the events; `None` while a snapshot is installed.
    fn history(&self) -> Option<impl History>;
    /// Users, roles and permissions, no older than the events.
    fn auth(&self) -> Arc<Auth>;
    /// The text that a client gets when its watcher ends for this reason.
    fn cancel_reason(&self, error: EtcdError) -> String;
    /// How much a stream takes now.
    fn room(&self, outlet: &Self::Outlet) -> Room;
    /// Passes responses on, which took so many bytes of the stream's queue.
    fn deliver(&mut self, outlet: &Self::Outlet, responses: Vec<Response>, bytes: usize);
    /// Called before the loop closes a stream by itself.
    fn end(&mut self, outlet: &Self::Outlet, ending: Ending);
}

#[derive(Debug)]
struct Stream<O> {
    outlet: O,
    /// The user of its newest watcher. All calls of a stream come with the same token.
    user: Option<String>,
    /// The hash of the password that the user logged in with; `None` for a certificate.
    password_hash: Option<PasswordHash>,
    /// For a tenant's stream: the tenant's id, and the watchers that count towards its limit.
    counted: Option<(i64, usize)>,
}

struct PasswordHash(Bytes);

/// Does not print the hash.
impl fmt::Debug for PasswordHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PasswordHash")
    }
}

impl<O> Stream<O> {
    /// Whether its user has another password now. Hashes are salted, so this is also true for a user
    /// that was deleted and added again, and it is known after a snapshot was installed.
    ///
    /// An import ends the logins of its tenant too. The clients resume afterwards, and learn that they must list again.
    /// So does a move, after which they resume in the other cluster.
    fn login_has_ended(&self, auth: &Auth) -> bool {
        let tenant = self.user.as_deref().and_then(|name| auth.tenant(name));
        if tenant.is_some_and(|it| it.is_elsewhere() || it.lifecycle() == Lifecycle::Importing) {
            return true;
        }
        let user = self.user.as_deref().and_then(|name| auth.user(name));
        let hashes = user.zip(self.password_hash.as_ref());
        auth.is_enabled() && hashes.is_some_and(|(user, hash)| user.password_hash() != hash.0)
    }
}

/// Drives a [`Hub`]: requests of the streams as they come, and [`WatchLoop::round`] after them.
///
/// Each request first takes in the events that were published before it. So no answer has a
/// revision below one that its client has already seen.
#[derive(Debug)]
pub struct WatchLoop<O> {
    hub: Hub,
    streams: BTreeMap<StreamId, Stream<O>>,
    /// By the id of the tenant.
    watchers_of_tenants: BTreeMap<i64, usize>,
    /// The permissions that all watchers were checked against.
    auth: Arc<Auth>,
    /// Revisions of history that one round reads, so that new events do not wait for long.
    catch_up_revisions: usize,
}

impl<O> WatchLoop<O> {
    /// A loop over a hub without streams.
    #[must_use]
    pub fn new(hub: Hub, auth: Arc<Auth>, catch_up_revisions: usize) -> Self {
        Self {
            hub,
            streams: BTreeMap::new(),
            watchers_of_tenants: BTreeMap::new(),
            auth,
            catch_up_revisions,
        }
    }

    /// The hub, for looking at.
    #[must_use]
    pub fn hub(&self) -> &Hub {
        &self.hub
    }

    /// The hub, for setting its meters.
    pub fn hub_mut(&mut self) -> &mut Hub {
        &mut self.hub
    }

    /// The number of watchers of each tenant that has any, by tenant ID.
    #[must_use]
    pub fn watchers_by_tenant(&self) -> &BTreeMap<i64, usize> {
        &self.watchers_of_tenants
    }

    /// How long to wait for an input, if new permissions count as one. Otherwise it is [`WATCH_TICK`].
    #[must_use]
    pub fn wait(&self, now: Duration) -> Duration {
        if let Some(turn) = self.hub.next_turn() {
            return turn.saturating_sub(now).clamp(TURN_WAIT_MIN, WATCH_TICK);
        }
        match self.hub.stats() {
            Stats { unsynced: 0, queued_bytes: 0, .. } => self
                .hub
                .next_tick()
                .map_or(Duration::MAX, |tick| tick.saturating_sub(now).max(WATCH_TICK)),
            _ => WATCH_TICK,
        }
    }

    /// The end of a stream that is open.
    #[must_use]
    pub fn outlet(&self, stream: StreamId) -> Option<&O> {
        self.streams.get(&stream).map(|stream| &stream.outlet)
    }

    /// Opens a stream.
    pub fn open(&mut self, outlet: O, now: Duration) -> StreamId {
        let stream = self.hub.open_stream(now);
        self.streams
            .insert(stream, Stream { outlet, user: None, password_hash: None, counted: None });
        stream
    }

    /// Paces a new stream as if it were a tenant's, for the simulator.
    pub fn set_allowance(&mut self, stream: StreamId, allowance: Allowance) {
        self.hub.set_allowance(stream, allowance);
    }

    /// Closes a stream and all its watchers.
    pub fn close(&mut self, stream: StreamId) {
        self.hub.close_stream(stream);
        self.count(stream);
        self.streams.remove(&stream);
    }

    /// Brings the number of a tenant's watchers up to date with one stream.
    fn count(&mut self, stream: StreamId) {
        let Some(entry) = self.streams.get_mut(&stream) else { return };
        if let Some((tenant, watchers)) = entry.counted.take() {
            let sum = self.watchers_of_tenants.remove(&tenant).unwrap_or(0) - watchers;
            self.watchers_of_tenants.extend((sum > 0).then_some((tenant, sum)));
        }
        let tenant = entry.user.as_deref().and_then(|user| self.auth.tenant(user));
        if let (Some(tenant), watchers @ 1..) = (tenant, self.hub.watchers_of(stream)) {
            *self.watchers_of_tenants.entry(tenant.id).or_default() += watchers;
            entry.counted = Some((tenant.id, watchers));
        }
    }

    /// Makes a stream end as soon as its user's password has another hash than this one. Call it
    /// before [`WatchLoop::create`]. A token that merely expires does not end a stream.
    pub fn end_with(&mut self, stream: StreamId, password_hash: Bytes) {
        if let Some(entry) = self.streams.get_mut(&stream) {
            entry.password_hash.get_or_insert(PasswordHash(password_hash));
        }
    }

    /// Creates a watcher for a user who was allowed to when the request was checked. The
    /// permission may have been taken away since.
    pub fn create(
        &mut self,
        driver: &mut impl WatchDriver<Outlet = O>,
        stream: StreamId,
        user: Option<String>,
        request: WatchCreateRequest,
    ) {
        self.publish(driver);
        let Some(entry) = self.streams.get_mut(&stream) else { return };
        entry.user = user;
        if entry.login_has_ended(&self.auth) {
            return self.end(driver, stream, Ending::Login);
        }
        let create = watch_create(request);
        let tenant = entry.user.as_deref().and_then(|user| self.auth.tenant(user));
        if let Some(tenant) = tenant {
            self.hub.set_allowance(stream, allowance(tenant));
        }
        let is_at_limit = tenant.is_some_and(|tenant| {
            self.watchers_of_tenants.get(&tenant.id) >= Some(&(tenant.watchers_max as usize))
        });
        match may_watch(&self.auth, entry.user.as_deref(), &create.range) {
            Ok(()) if is_at_limit => {
                self.hub.refuse(stream, driver.cancel_reason(EtcdError::TenantWatchLimit));
            }
            Ok(()) => {
                let start = create.start_revision;
                // A prefix can be compacted further than the store: first only for its tenant, then for everyone.
                let floor = (start > 0).then(|| driver.history()).flatten().map(|history| {
                    let own = tenant.and_then(|it| history.floor_of(it.prefix.as_bytes()));
                    let compacted = history.compacted_in(&create.range);
                    // A floor hides previous pairs in the whole range, which may extend beyond that prefix.
                    let canceled_at = if start < compacted { compacted } else { -1 };
                    canceled_at.max(own.unwrap_or(-1))
                });
                self.hub.create(stream, Create { floor: floor.unwrap_or(-1), ..create });
                if let Some(tenant) = tenant.filter(|it| end_of_gap(it, start).is_some()) {
                    self.hub.cancel_as_compacted(stream, |start| end_of_gap(tenant, start));
                }
                self.count(stream);
            }
            Err(error) => self.hub.refuse(stream, driver.cancel_reason(error)),
        }
    }

    /// Answers a request to create a watcher that was not allowed, in its place among the answers.
    pub fn refuse(
        &mut self,
        driver: &mut impl WatchDriver<Outlet = O>,
        stream: StreamId,
        reason: String,
    ) {
        self.publish(driver);
        self.hub.refuse(stream, reason);
    }

    /// Cancels a watcher.
    pub fn cancel(
        &mut self,
        driver: &mut impl WatchDriver<Outlet = O>,
        stream: StreamId,
        watch: WatchId,
    ) {
        self.publish(driver);
        self.hub.cancel(stream, watch);
        self.count(stream);
    }

    /// Answers with the stream's progress, when its watchers have caught up.
    pub fn request_progress(
        &mut self,
        driver: &mut impl WatchDriver<Outlet = O>,
        stream: StreamId,
    ) {
        self.publish(driver);
        self.hub.request_progress(stream);
    }

    /// Takes in what was published, lets watchers that are behind read some history, and passes
    /// responses on. Returns true when the next round could go on at once.
    ///
    /// # Errors
    /// [`HistoryError`] when the store cannot be read; all else was done.
    pub fn round(
        &mut self,
        driver: &mut impl WatchDriver<Outlet = O>,
        now: Duration,
    ) -> Result<bool, HistoryError> {
        self.hub.set_time(now);
        self.publish(driver);
        self.hub.tick(now);
        let can_continue = self.catch_up(driver, now);
        self.end_cut_off(driver);
        for stream in self.hub.ready_streams() {
            self.pump(driver, stream);
        }

        // Pumping makes room, so only now is it known whether any watcher can go on.
        Ok(can_continue? && self.has_history_to_read(now))
    }

    /// Takes in what was published. Where events are missing, the hub reads them from the store.
    fn publish(&mut self, driver: &mut impl WatchDriver<Outlet = O>) {
        let events = driver.take_events();
        // Permissions are read after the events were taken, so they are at least as new. No client
        // gets an event that was written after its permission was revoked, or a revision from after its tenant moved.
        self.follow_permissions(driver);
        // Without a store, because a snapshot is being installed, the events are dropped. Watchers
        // read them from the new store later.
        if let Some(history) = driver.history() {
            events.publish(&mut self.hub, &history);
        }
        self.end_cut_off(driver);
    }

    fn end_cut_off(&mut self, driver: &mut impl WatchDriver<Outlet = O>) {
        for stream in self.hub.take_cut_off() {
            // A client that reads the cancellation need not reconnect to learn of the compaction.
            self.pump(driver, stream);
            self.end(driver, stream, Ending::History);
        }
    }

    /// Ends the streams whose login has ended, and the watchers of users who lost the permission for
    /// their keys. (etcd keeps delivering events to them for as long as the stream lives.)
    fn follow_permissions(&mut self, driver: &mut impl WatchDriver<Outlet = O>) {
        let latest = driver.auth();
        if Arc::ptr_eq(&latest, &self.auth) {
            return;
        }
        let before = std::mem::replace(&mut self.auth, latest);
        // A change is usually about one user, and there may be thousands with many streams each.
        let mut unchanged = BTreeMap::new();
        let mut is_unchanged =
            |user| *unchanged.entry(user).or_insert_with(|| self.auth.treats_alike(&before, user));
        let changed = self
            .streams
            .iter()
            .filter(|(_, it)| !it.user.as_deref().is_some_and(&mut is_unchanged));
        for id in Vec::from_iter(changed.map(|(id, _)| *id)) {
            let stream = &self.streams[&id];
            if stream.login_has_ended(&self.auth) {
                self.end(driver, id, Ending::Login);
                continue;
            }
            let user = stream.user.as_deref();
            if let Some(tenant) = user.and_then(|user| self.auth.tenant(user)) {
                self.hub.set_allowance(id, allowance(tenant));
                self.hub.cancel_as_compacted(id, |start| end_of_gap(tenant, start));
            }
            let error = match user {
                Some(_) => EtcdError::PermissionDenied,
                None => EtcdError::UserEmpty,
            };
            let is_lost = |range: &KeyRange| may_watch(&self.auth, user, range).is_err();
            self.hub.revoke(id, &driver.cancel_reason(error), is_lost);
            self.count(id);
        }
    }

    fn end(&mut self, driver: &mut impl WatchDriver<Outlet = O>, stream: StreamId, ending: Ending) {
        if let Some(Stream { outlet, .. }) = self.streams.get(&stream) {
            driver.end(outlet, ending);
        }
        self.close(stream);
    }

    fn has_history_to_read(&self, now: Duration) -> bool {
        self.hub.wants_catch_up() || self.is_turn_due(now)
    }

    fn is_turn_due(&self, now: Duration) -> bool {
        self.hub.next_turn().is_some_and(|turn| turn <= now)
    }

    /// Returns false if watchers must wait for the store, so that trying again at once would not help.
    fn catch_up(
        &mut self,
        driver: &impl WatchDriver<Outlet = O>,
        now: Duration,
    ) -> Result<bool, HistoryError> {
        if !self.has_history_to_read(now) {
            return Ok(true);
        }
        let Some(history) = driver.history() else { return Ok(false) };

        self.hub.take_turn(&history)?;
        let has_more = self.hub.catch_up(&history, self.catch_up_revisions)?;
        let is_history_old = !has_more && self.hub.wants_catch_up();
        Ok(!is_history_old || self.is_turn_due(now))
    }

    /// Passes a stream's responses on, as far as it has room. Called also when a stream that was
    /// full has room again.
    pub fn pump(&mut self, driver: &mut impl WatchDriver<Outlet = O>, stream: StreamId) {
        let Some(Stream { outlet, .. }) = self.streams.get(&stream) else { return };
        while self.hub.has_output(stream) {
            match driver.room(outlet) {
                Room::Bytes(bytes_max) => {
                    // The hub counts the bytes of its queues; the difference is what was taken out.
                    let before = self.hub.stats().queued_bytes;
                    let responses = self.hub.drain(stream, bytes_max);
                    let bytes = before.saturating_sub(self.hub.stats().queued_bytes);
                    driver.deliver(outlet, responses, bytes);
                    self.hub.report_queue(stream);
                }
                Room::Full => return,
                Room::Closed => return self.close(stream),
            }
        }
    }
}

/// A tenant's event rate grows in proportion when its read rate or write rate is raised above the default.
fn allowance(tenant: &Tenant) -> Allowance {
    let by_reads = 4 * u64::from(tenant.read_rate_max);
    let by_writes = 100_000 * u64::from(tenant.write_rate_max);
    let bytes_per_second = EVENT_RATE_MIN.max(by_reads).max(by_writes);
    Allowance { tenant: tenant.id, bytes_per_second, free_watchers: FREE_WATCHERS }
}

/// A watcher resumes one revision after the last that it saw.
fn end_of_gap(tenant: &Tenant, start_revision: i64) -> Option<i64> {
    tenant.end_of_gap(start_revision.saturating_sub(1))
}

/// Whether a user may watch a range now. The user was authenticated when the watcher was requested.
/// The current auth revision is used, because a token of an older one would be refused.
fn may_watch(auth: &Auth, user: Option<&str>, range: &KeyRange) -> Result<(), EtcdError> {
    let user = user.map(str::to_owned);
    let who = user.map(|user| Identity { user, revision: auth.revision() });
    if auth.is_open_to(who.as_ref()) {
        return Ok(());
    }
    auth.decide(who.as_ref(), &[Need::Read(range.clone())]).map_err(convert::denial)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Feed, LazyHistory};
    use drystone_backend::Batch;

    /// Streams are named by their outlets.
    struct Driver {
        auth: Arc<Auth>,
        ended: Vec<&'static str>,
    }

    impl WatchDriver for Driver {
        type Outlet = &'static str;

        fn take_events(&mut self) -> EventBatch {
            Feed::new(1, -1, 0).take()
        }

        fn history(&self) -> Option<impl History> {
            None::<LazyHistory<fn() -> drystone_mvcc::Snapshot>>
        }

        fn auth(&self) -> Arc<Auth> {
            self.auth.clone()
        }

        fn cancel_reason(&self, error: EtcdError) -> String {
            error.message().to_owned()
        }

        fn room(&self, _: &Self::Outlet) -> Room {
            Room::Full
        }

        fn deliver(&mut self, _: &Self::Outlet, _: Vec<Response>, _: usize) {}

        fn end(&mut self, outlet: &Self::Outlet, ending: Ending) {
            assert_eq!(ending, Ending::Login);
            self.ended.push(outlet);
        }
    }

    /// Users with all permissions, as a new store would load them.
    fn users(hash_of_ada: &'static str) -> Arc<Auth> {
        let mut auth = Auth::default();
        let out = &mut Batch::new();
        for (name, hash) in [("root", "root's"), ("ada", hash_of_ada)] {
            auth.add_user(out, name, Some(hash.into()), false).unwrap();
            auth.grant_role(out, name, "root").unwrap();
        }
        auth.enable(out).unwrap();
        Arc::new(auth)
    }

    #[test]
    fn a_user_that_is_replaced_between_two_rounds_loses_the_streams_of_its_tokens() {
        let driver = &mut Driver { auth: users("old"), ended: Vec::new() };
        let hub = Hub::new(drystone_watch::Config::default(), 7, 1, -1);
        let mut watches = WatchLoop::new(hub, driver.auth(), 1);
        let watch = |watches: &mut WatchLoop<_>, driver: &mut Driver, name, hash: Option<&str>| {
            let stream = watches.open(name, Duration::ZERO);
            if let Some(hash) = hash {
                watches.end_with(stream, hash.to_owned().into());
            }
            watches.create(driver, stream, Some("ada".into()), WatchCreateRequest::default());
        };
        watch(&mut watches, driver, "token", Some("old"));
        watch(&mut watches, driver, "certificate", None);
        driver.auth = users("old");
        watches.round(driver, Duration::ZERO).unwrap();
        assert!(driver.ended.is_empty(), "a snapshot with the same users ends nothing");

        driver.auth = users("new");
        watches.round(driver, Duration::ZERO).unwrap();
        watch(&mut watches, driver, "checked before the change", Some("old"));
        watch(&mut watches, driver, "new token", Some("new"));
        assert_eq!(driver.ended, ["token", "checked before the change"]);
        let open: Vec<_> = watches.streams.values().map(|stream| stream.outlet).collect();
        assert_eq!(open, ["certificate", "new token"]);
    }
}
