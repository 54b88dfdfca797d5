package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// writer writes one key that nobody else writes, by puts and by guarded updates in turns, as
// kube-apiserver's are.
type writer struct {
	*Load
	key    string
	client *clientv3.Client
	// revision is that of the key, or -1 after a write whose outcome is unknown.
	revision int64
	// acked and unknown count writes that were acknowledged, and those that ended with an error.
	acked, unknown int64
}

func (w *writer) run(ctx context.Context) {
	filling := strings.Repeat("x", w.valueBytes)
	for n := 1; sleep(ctx, w.pause); n++ {
		// A request that has begun is not cut off at the end: that would be an error of our own.
		call, done := context.WithTimeout(context.Background(), w.timeout)
		request, write := "put", w.put
		if n%2 == 0 && w.revision >= 0 {
			request, write = "txn", w.update
		}
		begun := time.Now()
		revision, err := write(call, fmt.Sprintf("%d %s", n, filling))
		done()
		if err != nil {
			w.unknown++
			w.revision = -1
			w.log.failed(request, err)
			sleep(ctx, retryPause)
			continue
		}
		w.log.answered(&w.log.result.Writes, begun)
		w.acked++
		w.revision = revision
		for {
			highest := w.Load.acked.Load()
			if revision <= highest || w.Load.acked.CompareAndSwap(highest, revision) {
				break
			}
		}
		if w.watch {
			w.ledger.acknowledged(revision)
		}
	}
}

func (w *writer) put(ctx context.Context, value string) (int64, error) {
	answer, err := w.client.Put(ctx, w.key, value)
	if err != nil {
		return 0, err
	}
	return answer.Header.Revision, nil
}

func (w *writer) update(ctx context.Context, value string) (int64, error) {
	unchanged := clientv3.Compare(clientv3.ModRevision(w.key), "=", w.revision)
	answer, err := w.client.Txn(ctx).If(unchanged).Then(clientv3.OpPut(w.key, value)).Commit()
	if err != nil {
		return 0, err
	}
	if !answer.Succeeded {
		// A write of unknown outcome may take effect late; without one nobody else wrote.
		if w.unknown == 0 {
			w.log.wrong("%s is not at revision %d, where its only writer left it", w.key, w.revision)
		}
		return w.put(ctx, value)
	}
	return answer.Header.Revision, nil
}

// check reads the key back: every acknowledged write counts in its version.
func (w *writer) check(ctx context.Context) {
	for {
		answer, err := w.client.Get(ctx, w.key)
		switch {
		case err != nil && ctx.Err() != nil:
			w.log.wrong("%s cannot be read at the end: %v", w.key, err)
			return
		case err != nil:
			w.log.failed("get at the end", err)
			sleep(ctx, retryPause)
			continue
		}
		var version int64
		if len(answer.Kvs) > 0 {
			version = answer.Kvs[0].Version
		}
		if version < w.acked || version > w.acked+w.unknown {
			w.log.wrong("%s was written %d time(s); acknowledged %d, unknown %d",
				w.key, version, w.acked, w.unknown)
		}
		return
	}
}
