use super::*;
use crate::Changes;
use std::cell::Cell;

/// Answers every look-up with `answer` and counts them.
struct One {
    answer: Result<Option<Bytes>, HistoryError>,
    asked: Cell<usize>,
    last: Cell<Revision>,
}

impl One {
    fn new(answer: Result<Option<Bytes>, HistoryError>) -> Self {
        Self { answer, asked: Cell::new(0), last: Cell::new(Revision::default()) }
    }
}

impl History for One {
    fn changes(&self, _: i64, _: i64, _: usize, _: usize) -> Result<Changes, HistoryError> {
        Ok(Changes::default())
    }
    fn value_at(&self, revision: Revision) -> Result<Option<Bytes>, HistoryError> {
        self.asked.set(self.asked.get() + 1);
        self.last.set(revision);
        self.answer.clone()
    }
    fn revision(&self) -> i64 {
        0
    }
    fn compacted(&self) -> i64 {
        -1
    }
}

fn event(kind: EventKind, main: i64, sub: i64, prev: Option<Revision>) -> Event {
    let revision = Revision { main, sub };
    Event { kind, key: "k".into(), revision, kv: "kv".into(), prev }
}

fn batch(events: Vec<Event>) -> RevisionEvents {
    RevisionEvents { revision: events[0].revision.main, events }
}

#[test]
fn bytes_are_those_of_mvccpb() {
    let put = event(EventKind::Put, 3, 0, None);
    assert_eq!(encode(&put, None, None), &b"\x12\x02kv"[..]);
    let delete = event(EventKind::Delete, 3, 0, None);
    assert_eq!(encode(&delete, Some(&"old".into()), None), &b"\x08\x01\x12\x02kv\x1a\x03old"[..]);
    let large = Bytes::from(vec![7; 300]);
    let bytes = encode(&put, Some(&large), None);
    assert_eq!(bytes[4..7], [0x1a, 0xac, 0x02]);
    assert_eq!(bytes.len(), 307);
}

#[test]
fn history_is_asked_once_and_only_when_it_matters() {
    let history = One::new(Ok(Some("old".into())));
    let mut encoder = Encoder::default();
    let batch = batch(vec![
        event(EventKind::Put, 9, 0, Some(Revision::first(4))),
        event(EventKind::Put, 9, 1, None),
    ]);
    encoder.begin(2);
    let plain = encoder.event(&batch, 0, false, -1, &history).unwrap();
    encoder.event(&batch, 1, true, -1, &history).unwrap();
    assert_eq!(history.asked.get(), 0);
    let full = encoder.event(&batch, 0, true, -1, &history).unwrap();
    assert_ne!(plain, full);
    assert_eq!(encoder.event(&batch, 0, true, -1, &history).unwrap().as_ptr(), full.as_ptr());
    assert_eq!(history.asked.get(), 1);

    encoder.begin(2);
    assert_eq!(encoder.event(&batch, 0, true, 9, &history).unwrap(), plain);
    assert_eq!(history.asked.get(), 1);
    assert_eq!(encoder.event(&batch, 1, true, 9, &history).unwrap(), plain);
}

#[test]
fn what_a_transaction_replaced_is_what_was_there_before_it() {
    let history = One::new(Ok(Some("old".into())));
    let mut encoder = Encoder::default();
    let twice = batch(vec![
        event(EventKind::Put, 9, 0, Some(Revision::first(4))),
        event(EventKind::Delete, 9, 1, Some(Revision::first(9))),
    ]);
    encoder.begin(2);
    encoder.event(&twice, 1, true, -1, &history).unwrap();
    assert_eq!(history.last.get(), Revision::first(4));

    let made_and_deleted = batch(vec![
        event(EventKind::Put, 9, 0, None),
        event(EventKind::Delete, 9, 1, Some(Revision::first(9))),
    ]);
    encoder.begin(2);
    encoder.event(&made_and_deleted, 1, true, -1, &history).unwrap();
    assert_eq!(history.asked.get(), 1);
}

#[test]
fn a_failing_store_is_reported_and_compaction_is_not() {
    let change = batch(vec![event(EventKind::Put, 9, 0, Some(Revision::first(4)))]);
    let mut encoder = Encoder::default();
    for (answer, fails) in [
        (Ok(None), false),
        (Err(HistoryError::Compacted { revision: 5 }), false),
        (Err(HistoryError::Failed { reason: "disk".into() }), true),
    ] {
        encoder.begin(1);
        let history = One::new(answer);
        for _ in 0..2 {
            assert_eq!(encoder.event(&change, 0, true, -1, &history).is_err(), fails);
        }
        assert_eq!(history.asked.get(), 1);
    }
}

#[test]
fn an_event_with_its_replaced_pair_is_not_also_encoded_without_it() {
    let change = batch(vec![event(EventKind::Put, 9, 0, Some(Revision::first(4)))]);
    let mut encoder = Encoder::default();
    encoder.begin(1);
    encoder.event(&change, 0, true, -1, &One::new(Ok(Some("old".into())))).unwrap();
    assert!(encoder.forms[0].plain.is_none());
}

/// Records how many pairs each read asks for.
struct Reads(crate::MemoryHistory, std::cell::RefCell<Vec<usize>>);

impl History for Reads {
    fn changes(&self, a: i64, b: i64, c: usize, d: usize) -> Result<Changes, HistoryError> {
        self.0.changes(a, b, c, d)
    }
    fn value_at(&self, revision: Revision) -> Result<Option<Bytes>, HistoryError> {
        self.1.borrow_mut().push(1);
        self.0.value_at(revision)
    }
    fn values_at(&self, revisions: &[Revision]) -> Result<Vec<Option<Bytes>>, HistoryError> {
        self.1.borrow_mut().push(revisions.len());
        revisions.iter().map(|revision| self.0.value_at(*revision)).collect()
    }
    fn revision(&self) -> i64 {
        self.0.revision()
    }
    fn compacted(&self) -> i64 {
        self.0.compacted()
    }
}

#[test]
fn replaced_pairs_are_read_together_and_only_those_that_are_watched() {
    use crate::{Config, Create, Hub};
    for is_live in [true, false] {
        let mut store = Reads(crate::MemoryHistory::new(), Default::default());
        for n in 0..180 {
            store.0.put_one(format!("{}/{}", n % 3, n % 90), format!("value {n}"));
        }
        let mut hub = Hub::new(Config::default(), 7, if is_live { 91 } else { 181 }, -1);
        let stream = hub.open_stream(Default::default());
        for prefix in ["0/", "1/"] {
            let create = Create::new(drystone_types::KeyRange::prefix(prefix.as_bytes()));
            hub.create(stream, Create { prev_kv: true, start_revision: 92, ..create });
        }
        hub.publish(&store.0.changes(92, 181, 100, usize::MAX).unwrap().batches, &store);
        while hub.catch_up(&store, 1_000).unwrap() {}
        let reads = store.1.take();
        assert!(reads.len() <= 4 && reads.iter().sum::<usize>() == 60, "{reads:?}");
        let mut expected = Vec::new();
        for batch in store.0.changes(92, 181, 100, usize::MAX).unwrap().batches {
            let event = &batch.events[0];
            if !event.key.starts_with(b"2/") {
                let prev = store.0.value_at(event.prev.unwrap()).unwrap();
                expected.push(encode(event, Some(&prev.unwrap()), None));
            }
        }
        let mut sent =
            Vec::from_iter(hub.drain(stream, 1 << 20).into_iter().flat_map(|it| it.events));
        sent.sort();
        expected.sort();
        assert_eq!(sent, expected);
    }
}
