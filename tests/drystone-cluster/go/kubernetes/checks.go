//go:build linux

package main

import (
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"drystone/load/internal/must"
)

// checkGaps reports failed requests and the times without a completed write.
func (l *load) checkGaps() {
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
func (l *load) checkHistory() (map[string]event, int64) {
	ctx, cancel := limited()
	defer cancel()
	end := must.Get(l.store.Put(ctx, endKey, "")).Header.Revision
	time.Sleep(5 * time.Second) // for the watches to deliver it
	l.mutex.Lock()
	defer l.mutex.Unlock()
	history := slices.DeleteFunc(slices.Clone(l.history), func(e event) bool { return e.revision > end })

	seen, latest := map[change]bool{}, map[string]event{}
	for _, e := range history {
		seen[e.change], latest[e.key] = true, e
	}
	faults := l.disorder + len(history) - len(seen)
	verdict(faults == 0 && latest[endKey].revision == end,
		"watch of the store: %d events for revisions %d to %d, %d gaps or repeats", len(history), l.base+1, end, faults)
	for _, resource := range slices.Sorted(maps.Keys(paths)) {
		got := slices.DeleteFunc(slices.Clone(l.watched[resource]), func(c change) bool { return c.revision > end })
		want := under(history, keyOf(resource, ""))
		verdict(len(got) > 0 && slices.Equal(got, want), "watch of %s: %d of %d events, in the store's order",
			resource, len(got), len(want))
	}
	pods := len(under(history, keyOf("pods", "")))
	verdict(pods > deploymentCount, "the controllers changed pods %d times", pods)

	var lost, early []string
	expired := 0
	for _, w := range l.writes {
		last := latest[w.key]
		if w.isDelete && !last.isDelete || !w.isDelete && !seen[w.change] {
			lost = append(lost, w.key)
		}
		if last.isDelete && strings.HasPrefix(w.key, keyOf("events", "")) {
			expired++
			if last.seen.Sub(w.sent) < eventTTL {
				early = append(early, w.key)
			}
		}
	}
	verdict(len(lost) == 0, "acknowledged writes missing from the history: %s", sample(lost))
	verdict(expired > 0 && len(early) == 0, "%d Events expired; before their TTL: %s", expired, sample(early))
	var ended []string
	for key, last := range latest {
		if last.isDelete && strings.HasPrefix(key, "/leased/") {
			ended = append(ended, last.seen.Format(time.TimeOnly)+" in "+stepAt(last.seen))
		}
	}
	verdict(len(ended) == 0, "%d leases were kept alive; ended: %s", leaseCount, sample(ended))
	return latest, end
}

// checkData reads the whole store, and compares each key with its latest event.
func (l *load) checkData(filled map[string]uint32, latest map[string]event, revision int64) {
	ctx, cancel := limited()
	defer cancel()
	stored := map[string]uint32{}
	for from, hasMore := "\x00", true; hasMore; {
		page := must.Get(l.store.Get(ctx, from, clientv3.WithFromKey(), clientv3.WithRev(revision), clientv3.WithLimit(1000)))
		for _, kv := range page.Kvs {
			stored[string(kv.Key)], from = crc32.ChecksumIEEE(kv.Value), string(kv.Key)+"\x00"
		}
		hasMore = page.More
	}
	for key, checksum := range filled {
		latest[key] = event{checksum: checksum}
	}
	var wrong []string
	for key, e := range latest {
		if checksum, exists := stored[key]; exists == e.isDelete || checksum != e.checksum {
			wrong = append(wrong, key)
		}
	}
	verdict(len(wrong) == 0, "%d keys read back; lost, changed or not deleted: %s", len(stored), sample(wrong))
}

func under(history []event, prefix string) (changes []change) {
	for _, e := range history {
		if strings.HasPrefix(e.key, prefix) {
			changes = append(changes, e.change)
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
