package ledger

import (
	"maps"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// Read has what was acknowledged before a linearizable read was sent. Its answer must show all that.
type Read struct {
	// Revision is the highest of an acknowledged write.
	Revision int64
	keys     map[string]keyState
}

// Reading comes before a read of one key is sent.
func (l *Ledger) Reading(key string) Read {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	return Read{Revision: l.highest, keys: map[string]keyState{key: l.keys[key]}}
}

// ReadingAll comes before a read of all keys of the load is sent.
func (l *Ledger) ReadingAll() Read {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	return Read{Revision: l.highest, keys: maps.Clone(l.keys)}
}

// Answered checks the answer to a read. The source names who gave it.
func (l *Ledger) Answered(read Read, source string, answer *clientv3.GetResponse) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	if answer.Header.Revision < read.Revision {
		l.wrong(StaleRead, "a linearizable read answered at revision %d after %d was acknowledged",
			answer.Header.Revision, read.Revision)
	}
	found := map[string]bool{}
	for _, kv := range answer.Kvs {
		found[string(kv.Key)] = true
		l.checkKey(source, kv, read.keys[string(kv.Key)])
	}
	for key, before := range read.keys {
		if before.acknowledged > 0 && !found[key] {
			l.wrong(LostWrite, "%s lacks %s, which was written at revision %d", source, key, before.revision)
		}
	}
}

// checkKey allows for the writes that took effect while the read was under way.
func (l *Ledger) checkKey(source string, kv *mvccpb.KeyValue, before keyState) {
	key := string(kv.Key)
	now := l.keys[key]
	const versions = "%s has %s written %d time(s); acknowledged %d, unknown %d"
	switch {
	case kv.Version < max(before.acknowledged, 1):
		l.wrong(LostWrite, versions, source, key, kv.Version, before.acknowledged, now.sent-before.acknowledged)
	case kv.Version > now.sent:
		l.wrong(AppliedTwice, versions, source, key, kv.Version, now.acknowledged, now.sent-now.acknowledged)
	case !isPossibleRevision(kv.ModRevision, before, now):
		l.wrong(WrongRevision, "%s has %s at revision %d, not %d", source, key, kv.ModRevision, now.revision)
	case !l.isPossibleValue(kv, before, now):
		l.wrong(WrongValue, "%s has %.100q in %q", source, kv.Value, key)
	}
}

func isPossibleRevision(revision int64, before, now keyState) bool {
	switch {
	case revision <= before.revision:
		return revision == before.revision && before.acknowledged > 0
	case revision < now.revision:
		// It takes one write for this revision, and another for the later one.
		return now.sent-before.acknowledged >= 2
	case revision > now.revision:
		return now.sent > now.acknowledged
	}
	return true
}

func (l *Ledger) isPossibleValue(kv *mvccpb.KeyValue, before, now keyState) bool {
	checksum := Checksum(kv.Value)
	switch {
	case kv.ModRevision == before.revision:
		return checksum == before.checksum
	case kv.ModRevision == now.revision:
		return checksum == now.checksum
	case kv.ModRevision > now.revision:
		return l.open[Write{Key: string(kv.Key), Checksum: checksum}] > 0
	}
	// The value was written and replaced during the read, and the ledger no longer has it.
	return true
}

// CheckContents compares the checksums of a store's values with the last event of each key. It is
// for keys that others write, and returns those that are lost, changed or not deleted.
func (l *Ledger) CheckContents(latest map[string]Event, stored map[string]uint32) (keys []string) {
	for key, event := range latest {
		checksum, exists := stored[key]
		switch {
		case exists == event.IsDelete:
			l.Wrong(LostWrite, "%s exists: %t; its last event deleted it: %t", key, exists, event.IsDelete)
		case checksum != event.Checksum:
			l.Wrong(WrongValue, "%s has another value than in its last event", key)
		default:
			continue
		}
		keys = append(keys, key)
	}
	return keys
}
