//go:build linux

package main

import (
	"context"
	"crypto/sha256"
	"fmt"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"drystone/load/internal/harness"
	"drystone/load/internal/must"
)

const keyPrefix = "key/"

// history has the outcomes of a load, and checks answers against them. Each key is written once.
type history struct {
	mu               sync.Mutex
	writes           []write // in the order of their answers
	requests, failed int
	failures         map[string]int
	wrong            []string
}

type write struct {
	key            string
	revision       int64
	sent, answered time.Time
}

func valueOf(key string) string {
	return fmt.Sprintf("%x", sha256.Sum256([]byte(key)))
}

func (h *history) count(kind string, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.requests++
	if err != nil {
		h.failed++
		h.failures[fmt.Sprint(kind, ": ", err)]++
	}
}

func (h *history) acknowledge(key string, revision int64, sent time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.writes = append(h.writes, write{key, revision, sent, time.Now()})
}

func (h *history) acknowledged() []write {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.writes
}

func (h *history) wrongAnswer(format string, args ...any) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.wrong = append(h.wrong, fmt.Sprintf(format, args...))
}

// compare takes the writes that were acknowledged before the read was sent.
func (h *history) compare(m *harness.Member, writes []write, response *clientv3.GetResponse) {
	revisions := map[string]int64{}
	for _, kv := range response.Kvs {
		revisions[string(kv.Key)] = kv.ModRevision
		if kv.Version != 1 {
			h.wrongAnswer("%s applied the write of %s %d times", m.Dir, kv.Key, kv.Version)
		}
		if string(kv.Value) != valueOf(string(kv.Key)) {
			h.wrongAnswer("%s has %q in %q", m.Dir, kv.Value, kv.Key)
		}
	}
	for _, w := range writes {
		if revisions[w.key] != w.revision {
			h.wrongAnswer("%s has %s at revision %d, not %d", m.Dir, w.key, revisions[w.key], w.revision)
		}
	}
}

// verify reads all keys and the hash from each member. It returns an error if one does not answer,
// and panics if any answer so far was wrong.
func (h *history) verify(members []*harness.Member) error {
	defer h.expectNoWrongAnswer()
	ctx, cancel := context.WithTimeout(context.Background(), harness.RequestTimeout)
	defer cancel()
	writes, hashes := h.acknowledged(), map[uint32][]string{}
	revision := writes[len(writes)-1].revision
	for _, m := range members {
		response, err := m.Client().Get(ctx, keyPrefix, clientv3.WithPrefix())
		if err != nil {
			return fmt.Errorf("keys of %s: %w", m.Dir, err)
		}
		h.compare(m, writes, response)
		hash, err := m.Client().HashKV(ctx, m.ClientURL, revision)
		if err != nil {
			return fmt.Errorf("hash of %s: %w", m.Dir, err)
		}
		hashes[hash.Hash] = append(hashes[hash.Hash], m.Dir)
		must.Hold(len(hashes) == 1, "hashes differ at revision %d: %v", revision, hashes)
	}
	return nil
}

func (h *history) expectNoWrongAnswer() {
	h.mu.Lock()
	defer h.mu.Unlock()
	must.Hold(len(h.wrong) == 0, "%d wrong answers: %q", len(h.wrong), h.wrong[:min(len(h.wrong), 3)])
}
