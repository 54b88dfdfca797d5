package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

// retryPause is waited after an error, so that a member that is away is not asked in a tight loop.
const retryPause = 100 * time.Millisecond

// checksMax bounds the checks at the end, when the cluster may still be electing a leader.
const checksMax = 30 * time.Second

// Load is a running load.
type Load struct {
	Options
	log     *Log
	clients []*clientv3.Client
	// acked is the highest revision of an acknowledged write.
	acked  atomic.Int64
	ledger ledger
}

func run(ctx context.Context, options Options) (Result, error) {
	l := &Load{Options: options, log: newLog()}
	l.ledger.open()
	for range options.clients {
		client, err := connect(options)
		if err != nil {
			return Result{}, err
		}
		defer client.Close()
		l.clients = append(l.clients, client)
	}
	start, err := l.clear(ctx)
	if err != nil {
		return Result{}, fmt.Errorf("cannot delete the old keys below %q on %s: %w",
			options.prefix, strings.Join(options.endpoints, ","), err)
	}

	// Watcher and lease outlive the writers, since the checks need them.
	background, endBackground := context.WithCancel(context.Background())
	var others sync.WaitGroup
	if options.watch {
		others.Go(func() { l.listen(background, start+1) })
	}
	if options.leaseTTL > 0 {
		others.Go(func() { l.keepAlive(background) })
	}

	ctx, end := context.WithTimeout(ctx, options.duration)
	defer end()
	writers := make([]*writer, options.writers)
	var workers sync.WaitGroup
	for n := range writers {
		w := &writer{Load: l, key: fmt.Sprintf("%s%d", options.prefix, n), client: l.clients[n%len(l.clients)]}
		writers[n] = w
		workers.Go(func() { w.run(ctx) })
	}
	for n := range options.readers {
		client := l.clients[n%len(l.clients)]
		workers.Go(func() { l.read(ctx, client) })
	}
	workers.Wait()

	checks, endChecks := context.WithTimeout(context.Background(), checksMax)
	defer endChecks()
	for _, w := range writers {
		w.check(checks)
	}
	if options.watch {
		if missing := l.ledger.settle(checks); missing > 0 {
			l.log.wrong("the watcher did not see %d acknowledged write(s)", missing)
		}
	}
	endBackground()
	others.Wait()
	return l.log.finish(), nil
}

// connect makes a client with the settings of kube-apiserver.
func connect(options Options) (*clientv3.Client, error) {
	return clientv3.New(clientv3.Config{
		Endpoints:            options.endpoints,
		DialTimeout:          20 * time.Second,
		DialKeepAliveTime:    30 * time.Second,
		DialKeepAliveTimeout: 10 * time.Second,
		// Errors are counted where the client returns them.
		Logger: zap.NewNop(),
	})
}

// clear deletes what an earlier load left, and returns the revision before which nothing counts.
func (l *Load) clear(ctx context.Context) (int64, error) {
	call, done := context.WithTimeout(ctx, l.timeout)
	defer done()
	answer, err := l.clients[0].Delete(call, l.prefix, clientv3.WithPrefix())
	if err != nil {
		return 0, err
	}
	return answer.Header.Revision, nil
}

// read reads keys until the context ends; no answer may be older than what was acknowledged.
func (l *Load) read(ctx context.Context, client *clientv3.Client) {
	for sleep(ctx, l.pause) {
		key := fmt.Sprintf("%s%d", l.prefix, rand.IntN(l.writers))
		acked, begun := l.acked.Load(), time.Now()
		call, done := context.WithTimeout(context.Background(), l.timeout)
		answer, err := client.Get(call, key)
		done()
		if err != nil {
			l.log.failed("get", err)
			sleep(ctx, retryPause)
			continue
		}
		l.log.answered(&l.log.result.Reads, begun)
		if answer.Header.Revision < acked {
			l.log.wrong("a linearizable read answered at revision %d after %d was acknowledged",
				answer.Header.Revision, acked)
		}
	}
}

// listen watches all keys until the context ends; a watch that ends is an error, and begun again.
func (l *Load) listen(ctx context.Context, from int64) {
	for ctx.Err() == nil {
		stream, cancel := context.WithCancel(clientv3.WithRequireLeader(ctx))
		err := errors.New("the watch ended without a reason")
		for answer := range l.clients[0].Watch(stream, l.prefix, clientv3.WithPrefix(), clientv3.WithRev(from)) {
			if answer.Err() != nil {
				err = answer.Err()
				break
			}
			for _, event := range answer.Events {
				if event.Kv.ModRevision < from {
					l.log.wrong("the watcher got revision %d after %d", event.Kv.ModRevision, from-1)
				}
				l.ledger.seen(event.Kv.ModRevision)
				from = event.Kv.ModRevision + 1
			}
			l.log.mu.Lock()
			l.log.result.Events += int64(len(answer.Events))
			l.log.mu.Unlock()
		}
		cancel()
		if ctx.Err() == nil {
			l.log.failed("watch", err)
			sleep(ctx, retryPause)
		}
	}
}

// keepAlive keeps a lease until the context ends; one that is lost is an error, and replaced.
func (l *Load) keepAlive(ctx context.Context) {
	client := l.clients[len(l.clients)-1]
	for ctx.Err() == nil {
		call, done := context.WithTimeout(ctx, l.timeout)
		lease, err := client.Grant(call, l.leaseTTL)
		done()
		if err == nil {
			var renewals <-chan *clientv3.LeaseKeepAliveResponse
			renewals, err = client.KeepAlive(ctx, lease.ID)
			if err == nil {
				for range renewals {
					l.log.mu.Lock()
					l.log.result.Renewals++
					l.log.mu.Unlock()
				}
				err = errors.New("the lease was lost")
			}
		}
		if ctx.Err() == nil {
			l.log.failed("lease keep-alive", err)
			sleep(ctx, retryPause)
			continue
		}
		if lease != nil {
			call, done := context.WithTimeout(context.Background(), l.timeout)
			if _, err := client.Revoke(call, lease.ID); err != nil {
				l.log.failed("lease revoke", err)
			}
			done()
		}
	}
}

// sleep waits, and returns false when the context ended.
func sleep(ctx context.Context, pause time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(pause):
		return ctx.Err() == nil
	}
}
