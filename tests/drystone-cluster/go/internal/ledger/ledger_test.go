package ledger

import (
	"context"
	"maps"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// Each history begins with "a" written to the key "k" at revision 10. Without a rule it is correct.
var histories = []struct {
	name   string
	broken Rule
	run    func(*Ledger)
}{
	{"the write is read back", "", func(l *Ledger) { read(l, stored("a", 1, 10)) }},
	{"the key is missing", LostWrite, func(l *Ledger) { read(l) }},
	{"the key is missing in a read of it alone", LostWrite, func(l *Ledger) { answer(l, l.Reading("k")) }},
	{"the second write is missing", LostWrite, func(l *Ledger) { write(l, "b", 11); read(l, stored("a", 1, 10)) }},
	{"the first write is missing", LostWrite, func(l *Ledger) { write(l, "b", 11); read(l, stored("b", 1, 11)) }},
	{"the write counts twice", AppliedTwice, func(l *Ledger) { read(l, stored("a", 2, 11)) }},
	{"the value is another", WrongValue, func(l *Ledger) { read(l, stored("x", 1, 10)) }},
	{"the revision is lower", WrongRevision, func(l *Ledger) { read(l, stored("a", 1, 9)) }},
	{"the revision is higher", WrongRevision, func(l *Ledger) { read(l, stored("a", 1, 11)) }},
	{"a key that nobody wrote is there", AppliedTwice, func(l *Ledger) {
		read(l, stored("a", 1, 10), &mvccpb.KeyValue{Key: []byte("other"), Version: 1, ModRevision: 11})
	}},
	{"a read of another key is old", StaleRead, func(l *Ledger) {
		l.Answered(l.Reading("other"), "m0", &clientv3.GetResponse{Header: &pb.ResponseHeader{Revision: 9}})
	}},

	{"a write of unknown outcome is absent", "", func(l *Ledger) { l.Sending("k", "b"); read(l, stored("a", 1, 10)) }},
	{"it takes effect after a later one", "", func(l *Ledger) {
		l.Sending("k", "b")
		write(l, "c", 11)
		read(l, stored("b", 3, 12))
	}},
	{"it takes effect twice", AppliedTwice, func(l *Ledger) { l.Sending("k", "b"); read(l, stored("b", 3, 12)) }},
	{"it leaves another value", WrongValue, func(l *Ledger) { l.Sending("k", "b"); read(l, stored("x", 2, 11)) }},

	{"a read sees any write made during it", "", func(l *Ledger) {
		begun := l.ReadingAll()
		write(l, "b", 11)
		write(l, "c", 12)
		for _, kv := range []*mvccpb.KeyValue{stored("a", 1, 10), stored("b", 2, 11), stored("c", 3, 12)} {
			answer(l, begun, kv)
		}
	}},
	{"it sees one at another revision", WrongRevision, func(l *Ledger) {
		begun := l.ReadingAll()
		write(l, "b", 12)
		answer(l, begun, stored("b", 2, 11))
	}},
	{"it sees one with another value", WrongValue, func(l *Ledger) {
		begun := l.ReadingAll()
		write(l, "b", 11)
		answer(l, begun, stored("x", 2, 11))
	}},

	{"a guard fails", FailedGuard, func(l *Ledger) { l.GuardFailed(l.Sending("k", "b")) }},
	{"a guard fails after a write of unknown outcome", "", func(l *Ledger) {
		l.Sending("k", "b")
		l.GuardFailed(l.Sending("k", "c"))
	}},

	{"events come before and after their acknowledgements", "", func(l *Ledger) {
		l.BeginWatch(OwnKeys, 10)
		l.AwaitEvent(put("k", 11).Change)
		l.Watched([]Event{put("k", 11), put("k", 15)})
		l.AwaitEvent(put("k", 15).Change)
		l.EndWatch()
	}},
	{"an event is missing", MissingEvent, func(l *Ledger) {
		l.BeginWatch(OwnKeys, 10)
		l.AwaitEvent(put("k", 11).Change)
		l.Watched([]Event{put("other", 11), put("k", 12)})
		l.EndWatch()
	}},
	{"two writes get one event", MissingEvent, func(l *Ledger) {
		l.BeginWatch(OwnKeys, 10)
		l.AwaitEvent(put("k", 11).Change)
		l.AwaitEvent(put("k", 11).Change)
		l.Watched([]Event{put("k", 11)})
		l.EndWatch()
	}},
	{"events are reordered", WatchOrder, watch(OwnKeys, []Event{put("k", 12), put("k", 11)})},
	{"two writes share a revision", WatchOrder, watch(OwnKeys, []Event{put("k", 11), put("other", 11)})},
	{"a txn has two events", "", watch(WholeStore, []Event{put("k", 11), put("other", 11)}, []Event{put("k", 12)})},
	{"a revision is skipped", WatchOrder, watch(WholeStore, []Event{put("k", 12)})},
	{"a revision is split", WatchOrder, watch(WholeStore, []Event{put("k", 11)}, []Event{put("other", 11)})},
	{"an event is repeated", WatchOrder, watch(WholeStore, []Event{put("k", 11), put("k", 11)})},

	{"the contents are those of the events", "", contents(map[string]uint32{"kept": 1, "unwatched": 2})},
	{"the contents lack a key", LostWrite, contents(nil)},
	{"the contents have a deleted key", LostWrite, contents(map[string]uint32{"kept": 1, "deleted": 0})},
	{"the contents have another value", WrongValue, contents(map[string]uint32{"kept": 2})},

	{"hashes are equal", "", hashes(&clientv3.HashKVResponse{Hash: 1})},
	{"hashes differ", HashesDiffer, hashes(&clientv3.HashKVResponse{Hash: 2})},
	{"compactions differ", HashesDiffer, hashes(&clientv3.HashKVResponse{Hash: 1, CompactRevision: 5})},

	{"a lock is passed on", "", func(l *Ledger) { l.Locked("x"); l.Locked("y"); l.Unlocking("x"); l.Locked("x") }},
	{"a lock is given twice", TwoHolders, func(l *Ledger) { l.Locked("x"); l.Locked("x") }},
	{"a renewal times out", "", func(l *Ledger) { l.Renewed("m0", context.DeadlineExceeded) }},
	{"a lease is gone", LostLease, func(l *Ledger) { l.Renewed("m0", rpctypes.ErrLeaseNotFound) }},
	{"the load cannot read a key", Unreadable, func(l *Ledger) { l.Wrong(Unreadable, "k") }},
}

func TestEachHistoryBreaksOnlyItsRule(t *testing.T) {
	for _, history := range histories {
		t.Run(history.name, func(t *testing.T) {
			l := New(nil)
			write(l, "a", 10)
			history.run(l)
			want := map[Rule]int{}
			if history.broken != "" {
				want[history.broken] = 1
			}
			if !maps.Equal(l.counts, want) {
				t.Errorf("got %v, want %v: %q", l.counts, want, l.faults)
			}
		})
	}
}

func write(l *Ledger, value string, revision int64) {
	l.Acknowledged(l.Sending("k", value), revision)
}

func stored(value string, version, revision int64) *mvccpb.KeyValue {
	return &mvccpb.KeyValue{Key: []byte("k"), Value: []byte(value), Version: version, ModRevision: revision}
}

func read(l *Ledger, kvs ...*mvccpb.KeyValue) {
	answer(l, l.ReadingAll(), kvs...)
}

func answer(l *Ledger, begun Read, kvs ...*mvccpb.KeyValue) {
	l.Answered(begun, "m0", &clientv3.GetResponse{Header: &pb.ResponseHeader{Revision: 20}, Kvs: kvs})
}

func put(key string, revision int64) Event {
	return Event{Change: Change{Key: key, Revision: revision}}
}

func watch(scope Scope, responses ...[]Event) func(*Ledger) {
	return func(l *Ledger) {
		l.BeginWatch(scope, 10)
		for _, events := range responses {
			l.Watched(events)
		}
	}
}

func contents(checksums map[string]uint32) func(*Ledger) {
	latest := map[string]Event{"kept": {Checksum: 1}, "deleted": {Change: Change{IsDelete: true}}}
	return func(l *Ledger) { l.CheckContents(latest, checksums) }
}

func hashes(second *clientv3.HashKVResponse) func(*Ledger) {
	first := &clientv3.HashKVResponse{Hash: 1}
	return func(l *Ledger) { l.CheckHashes(10, []Hash{{"m0", first}, {"m1", second}}) }
}
