package main

import (
	"context"
	"sync"
	"time"
)

// ledger holds the revisions that were acknowledged but not seen by the watcher, and the reverse.
// It holds no more than the watcher lags behind, and the writes of unknown outcome.
type ledger struct {
	mu sync.Mutex
	// awaited is true for a revision that was acknowledged, false for one that was seen.
	awaited map[int64]bool
	// missing counts the revisions that were acknowledged and not seen.
	missing int
}

func (l *ledger) open() {
	l.awaited = map[int64]bool{}
}

func (l *ledger) acknowledged(revision int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, seen := l.awaited[revision]; seen {
		delete(l.awaited, revision)
		return
	}
	l.awaited[revision] = true
	l.missing++
}

func (l *ledger) seen(revision int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.awaited[revision] {
		delete(l.awaited, revision)
		l.missing--
		return
	}
	l.awaited[revision] = false
}

// settle waits until the watcher has seen all that was acknowledged, and returns what is missing.
func (l *ledger) settle(ctx context.Context) int {
	for {
		l.mu.Lock()
		missing := l.missing
		l.mu.Unlock()
		if missing == 0 || !sleep(ctx, 10*time.Millisecond) {
			return missing
		}
	}
}
