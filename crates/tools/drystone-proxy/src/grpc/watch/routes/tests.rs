use super::*;

/// A stream whose server is played by the test.
struct Bench {
    routes: Routes,
    sent: mpsc::Receiver<WatchRequest>,
    /// By ID, from 1.
    outlets: Vec<Outlet>,
    now: Instant,
}

impl Bench {
    /// A stream with so many confirmed watches.
    fn with(watches: i64) -> Self {
        let (routes, sent) = Routes::new();
        let mut bench = Self { routes, sent, outlets: Vec::new(), now: Instant::now() };
        for id in 1..=watches {
            bench.add();
            assert_eq!(bench.receivers(created(id)), [id]);
        }
        bench.sent();
        bench
    }

    fn add(&mut self) {
        let (outlet, _) = mpsc::channel(1);
        self.outlets.push(outlet.clone());
        self.routes.add(starting_at(0), outlet);
    }

    fn ask(&mut self, id: i64) {
        self.routes.ask_progress(id, self.now);
    }

    /// The watches that get a response.
    fn receivers(&mut self, response: WatchResponse) -> Vec<i64> {
        let found = self.routes.route(&response, self.now);
        let is_found = |outlet| found.iter().any(|it| it.same_channel(outlet));
        (1..).zip(&self.outlets).filter(|(_, outlet)| is_found(outlet)).map(|(id, _)| id).collect()
    }

    /// The requests since the last call.
    fn sent(&mut self) -> Vec<String> {
        let describe = |request: WatchRequest| match request.request_union.unwrap() {
            RequestUnion::CreateRequest(create) => format!("create {}", create.watch_id),
            RequestUnion::CancelRequest(cancel) => format!("cancel {}", cancel.watch_id),
            RequestUnion::ProgressRequest(_) => "progress".to_owned(),
        };
        std::iter::from_fn(|| self.sent.try_recv().ok()).map(describe).collect()
    }
}

fn starting_at(start_revision: i64) -> WatchCreateRequest {
    WatchCreateRequest { start_revision, ..WatchCreateRequest::default() }
}

fn progress(watch_id: i64) -> WatchResponse {
    WatchResponse { watch_id, ..WatchResponse::default() }
}

fn created(watch_id: i64) -> WatchResponse {
    WatchResponse { created: true, ..progress(watch_id) }
}

fn refused() -> WatchResponse {
    WatchResponse { canceled: true, ..created(-1) }
}

#[test]
fn a_refusal_reaches_only_the_watch_that_was_refused() {
    let mut bench = Bench::with(1);
    (0..3).for_each(|_| bench.add());
    assert_eq!(bench.sent(), ["create 2", "create 3", "create 4"]);

    assert_eq!(bench.receivers(created(2)), [2]);
    assert_eq!(bench.receivers(refused()), [3]);
    assert_eq!(bench.receivers(created(4)), [4]);
    bench.routes.remove(3);
    assert!(bench.sent().is_empty());
}

#[test]
fn a_server_with_ids_of_its_own_gets_one_creation_at_a_time() {
    let mut bench = Bench::with(0);
    (0..3).for_each(|_| bench.add());
    for (id, answer) in [(1, created(0)), (2, refused()), (3, created(1))] {
        assert_eq!(bench.sent(), [format!("create {id}")]);
        assert_eq!(bench.receivers(answer), [id]);
    }

    assert_eq!(bench.receivers(progress(1)), [3]);
    bench.routes.remove(1);
    assert_eq!(bench.sent(), ["cancel 0"]);
}

#[test]
fn abandoned_watches_keep_their_place_until_they_are_canceled() {
    let mut bench = Bench::with(1);
    for id in (2..).take(WATCHES_MAX - 1) {
        assert!(bench.routes.accepts(&starting_at(0)));
        bench.add();
        bench.routes.remove(id);
    }
    assert!(!bench.routes.accepts(&starting_at(0)));

    bench.sent();
    assert!(bench.receivers(created(2)).is_empty());
    assert_eq!(bench.sent(), ["cancel 2"]);
    assert!(bench.routes.accepts(&starting_at(0)));
}

#[test]
fn a_progress_response_reaches_the_watches_that_asked_before_its_request_was_sent() {
    let mut bench = Bench::with(4);
    (1..=3).for_each(|id| bench.ask(id));
    for receivers in [&[1][..], &[2, 3]] {
        assert_eq!(bench.sent(), ["progress"]);
        assert_eq!(bench.receivers(progress(ALL_WATCHES)), receivers);
    }

    assert!(bench.sent().is_empty());
    assert_eq!(bench.receivers(progress(4)), [4], "a notification is for one watch");
}

#[test]
fn a_dropped_progress_request_is_repeated_and_leaves_room_for_other_requests() {
    let mut bench = Bench::with(1);
    for _ in 0..10 * CHANGES_MAX {
        bench.ask(1);
        bench.now += ASK_AGAIN;
    }
    bench.add();

    let sent = bench.sent();
    assert_eq!((sent.len(), sent[CHANGES_MAX].as_str()), (CHANGES_MAX + 1, "create 2"));
}

#[test]
fn a_watch_with_history_is_not_added_while_a_progress_response_may_be_on_its_way() {
    let mut bench = Bench::with(1);
    bench.ask(1);
    bench.now += ASK_AGAIN;
    bench.ask(1);

    for _ in 0..2 {
        assert!(bench.routes.accepts(&starting_at(0)));
        assert!(!bench.routes.accepts(&starting_at(7)));
        bench.receivers(progress(ALL_WATCHES));
    }
    assert!(bench.routes.accepts(&starting_at(7)));
}
