//go:build linux

package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"drystone/load/internal/harness"
	"drystone/load/internal/ledger"
	"drystone/load/internal/must"
)

// checkGaps reports failed requests and the times without a completed write.
func (l *apiLoad) checkGaps() {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	fmt.Printf("      %d writes through the API server, %.0f a second; %d failed requests\n",
		len(l.writes), float64(len(l.writes))/l.ended.Sub(l.began).Seconds(), len(l.failures))
	counts := map[string]int{}
	for _, f := range l.failures {
		counts[stepAt(f.at)+": "+f.text]++
	}
	for _, text := range slices.Sorted(maps.Keys(counts)) {
		fmt.Printf("      %d in %s\n", counts[text], text)
	}
	last, longest, where := l.began, time.Duration(0), ""
	for _, w := range append(l.writes, write{done: l.ended}) {
		gap := w.done.Sub(last)
		describe := func() string {
			return fmt.Sprintf("%d ms from %s in %s",
				gap.Milliseconds(), last.Format("15:04:05.000"), stepAt(last.Add(gap/2)))
		}
		if gap > 500*time.Millisecond {
			fmt.Println("      no write for", describe())
		}
		if gap > longest {
			longest, where = gap, describe()
		}
		last = w.done
	}
	verdict(longest < time.Second, "longest time between two writes: %s", where)
}

// checkHistory compares the store's watch with the acknowledged writes, the API server's watches and
// the leases. It returns each key's latest event, and the last revision.
func (l *apiLoad) checkHistory() (map[string]ledger.Event, int64) {
	ctx, cancel := limited()
	defer cancel()
	end := must.Get(l.store.Put(ctx, endKey, "")).Header.Revision
	time.Sleep(5 * time.Second) // for the watches to deliver it
	l.mutex.Lock()
	defer l.mutex.Unlock()
	history := slices.DeleteFunc(slices.Clone(l.history), func(e event) bool { return e.Revision > end })

	latest := map[string]ledger.Event{}
	seen := map[string]time.Time{}
	for _, e := range history {
		latest[e.Key] = e.Event
		seen[e.Key] = e.seen
	}
	faults := l.ledger.Count(ledger.WatchOrder)
	verdict(faults == 0 && latest[endKey].Revision == end,
		"watch of the store: %d events for revisions %d to %d, %d gaps or repeats", len(history), l.base+1, end, faults)
	for _, resource := range slices.Sorted(maps.Keys(paths)) {
		got := slices.DeleteFunc(slices.Clone(l.watched[resource]), func(c ledger.Change) bool { return c.Revision > end })
		want := under(history, keyOf(resource, ""))
		verdict(len(got) > 0 && slices.Equal(got, want), "watch of %s: %d of %d events, in the store's order",
			resource, len(got), len(want))
	}
	pods := len(under(history, keyOf("pods", "")))
	verdict(pods > deploymentCount, "the controllers changed pods %d times", pods)

	lost := l.ledger.EndWatch()
	var early []string
	expired := 0
	for _, w := range l.writes {
		last := latest[w.Key]
		// The API server gives no revision for a deletion, so the ledger cannot await it.
		if w.IsDelete && !last.IsDelete {
			lost = append(lost, w.Key)
		}
		if last.IsDelete && strings.HasPrefix(w.Key, keyOf("events", "")) {
			expired++
			if seen[w.Key].Sub(w.sent) < eventTTL {
				early = append(early, w.Key)
			}
		}
	}
	verdict(len(lost) == 0, "acknowledged writes missing from the history: %s", sample(lost))
	verdict(expired > 0 && len(early) == 0, "%d Events expired; before their TTL: %s", expired, sample(early))
	var ended []string
	for key, last := range latest {
		if last.IsDelete && strings.HasPrefix(key, "/leased/") {
			ended = append(ended, seen[key].Format(time.TimeOnly)+" in "+stepAt(seen[key]))
		}
	}
	verdict(len(ended) == 0, "%d leases were kept alive; ended: %s", leaseCount, sample(ended))
	return latest, end
}

// checkData reads the whole store, and compares each key with its latest event.
func (l *apiLoad) checkData(filled map[string]uint32, latest map[string]ledger.Event, revision int64) {
	ctx, cancel := limited()
	defer cancel()
	stored := map[string]uint32{}
	for from, hasMore := "\x00", true; hasMore; {
		page := must.Get(l.store.Get(ctx, from, clientv3.WithFromKey(), clientv3.WithRev(revision), clientv3.WithLimit(1000)))
		for _, kv := range page.Kvs {
			stored[string(kv.Key)] = ledger.Checksum(kv.Value)
			from = string(kv.Key) + "\x00"
		}
		hasMore = page.More
	}
	for key, checksum := range filled {
		latest[key] = ledger.Event{Checksum: checksum}
	}
	wrong := l.ledger.CheckContents(latest, stored)
	verdict(len(wrong) == 0, "%d keys read back; lost, changed or not deleted: %s", len(stored), sample(wrong))
}

func (l *apiLoad) checkHashes(members []*harness.Member, revision int64) {
	ctx, cancel := limited()
	defer cancel()
	var hashes []ledger.Hash
	for _, m := range members {
		must.Hold(!m.Process.HasEnded(), "%v has ended", m)
		must.Get(m.Client().Get(ctx, endKey)) // waits for the last compaction's entry
		answer := must.Get(m.Client().HashKV(ctx, m.ClientURL, revision))
		hashes = append(hashes, ledger.Hash{Member: m.Name, Answer: answer})
	}
	texts := l.ledger.CheckHashes(revision, hashes)
	verdict(len(texts) == 1, "HashKV of %v at revision %d: %q", members, revision, texts)
}

func under(history []event, prefix string) (changes []ledger.Change) {
	for _, e := range history {
		if strings.HasPrefix(e.Key, prefix) {
			changes = append(changes, e.Change)
		}
	}
	return changes
}

func sample(keys []string) string {
	if len(keys) == 0 {
		return "0"
	}
	return fmt.Sprint(len(keys), ", such as ", keys[0])
}
