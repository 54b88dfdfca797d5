package load

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"drystone/load/internal/ledger"
)

// checksMax bounds the checks at the end, when the cluster may still be electing a leader.
const checksMax = 30 * time.Second

// Workers says who sends the requests of Run.
type Workers struct {
	// Writers have a key each. Readers read those keys.
	Writers, Readers int
	// Watch adds a watcher of all keys.
	Watch bool
	// LeaseTTL is the seconds of a lease that is kept alive, or 0 for none.
	LeaseTTL int64
	// Duration is how long they write and read.
	Duration time.Duration
	// Pause is between two requests of a writer or reader.
	Pause      time.Duration
	ValueBytes int
}

type run struct {
	*load
	Workers
}

// Run deletes the keys below the prefix, and fails only if it cannot. It then runs the workers for
// their duration or until the context ends, and checks that every acknowledged write is there.
func Run(ctx context.Context, options Options, workers Workers) (Result, error) {
	r := &run{load: newLoad(options), Workers: workers}
	start, err := r.clear(ctx)
	if err != nil {
		return Result{}, err
	}

	// Watcher and lease outlive the writers, since the checks need them.
	background, endBackground := context.WithCancel(context.Background())
	var others sync.WaitGroup
	if r.Watch {
		r.ledger.BeginWatch(ledger.OwnKeys, start)
		others.Go(func() { r.listen(background) })
	}
	if r.LeaseTTL > 0 {
		others.Go(func() { r.keepAlive(background) })
	}

	ctx, end := context.WithTimeout(ctx, r.Duration)
	defer end()
	var working sync.WaitGroup
	for n := range r.Writers {
		w := &writer{run: r, key: r.key(n), client: r.target(n).Client}
		working.Go(func() { w.repeat(ctx) })
	}
	for n := range r.Readers {
		working.Go(func() { r.read(ctx, r.target(n)) })
	}
	working.Wait()

	r.checkAtEnd()
	endBackground()
	others.Wait()
	return r.Result(), nil
}

func (r *run) key(writer int) string {
	return fmt.Sprint(r.Prefix, writer)
}

// clear deletes what an earlier load left, and returns the revision before which nothing counts.
func (r *run) clear(ctx context.Context) (int64, error) {
	call, done := context.WithTimeout(ctx, r.Timeout)
	defer done()
	answer, err := r.Targets[0].Client.Delete(call, r.Prefix, clientv3.WithPrefix())
	if err != nil {
		return 0, err
	}
	return answer.Header.Revision, nil
}

// read reads keys until the context ends.
func (r *run) read(ctx context.Context, target Target) {
	for sleep(ctx, r.Pause) {
		begun := time.Now()
		call, done := r.request()
		err := r.get(call, target, r.key(rand.IntN(r.Writers)))
		done()
		if err != nil {
			r.log.failed("get", err)
			sleep(ctx, retryPause)
			continue
		}
		r.log.answered(&r.log.result.Reads, begun)
	}
}

// listen watches all keys until the context ends; a watch that ends is an error, and begun again.
func (r *run) listen(ctx context.Context) {
	watcher := Watcher{Client: r.Targets[0].Client, Prefix: r.Prefix, Ledger: r.ledger}
	watcher.Deliver = func(events []ledger.Event) { r.log.add(&r.log.result.Events, len(events)) }
	for ctx.Err() == nil {
		err := watcher.Watch(ctx)
		if err == nil {
			err = errors.New("the watch ended without a reason")
		}
		if ctx.Err() == nil {
			r.log.failed("watch", err)
			sleep(ctx, retryPause)
		}
	}
}

// keepAlive keeps a lease until the context ends; one that is lost is an error, and replaced.
func (r *run) keepAlive(ctx context.Context) {
	client := r.Targets[len(r.Targets)-1].Client
	for ctx.Err() == nil {
		call, done := context.WithTimeout(ctx, r.Timeout)
		lease, err := client.Grant(call, r.LeaseTTL)
		done()
		if err == nil {
			var renewals <-chan *clientv3.LeaseKeepAliveResponse
			renewals, err = client.KeepAlive(ctx, lease.ID)
			if err == nil {
				for range renewals {
					r.log.add(&r.log.result.Renewals, 1)
				}
				err = errors.New("the lease was lost")
			}
		}
		if ctx.Err() == nil {
			r.log.failed("lease keep-alive", err)
			sleep(ctx, retryPause)
			continue
		}
		if lease != nil {
			call, done := r.request()
			if _, err := client.Revoke(call, lease.ID); err != nil {
				r.log.failed("lease revoke", err)
			}
			done()
		}
	}
}

// checkAtEnd reads each key back, and waits for the watcher.
func (r *run) checkAtEnd() {
	ctx, done := context.WithTimeout(context.Background(), checksMax)
	defer done()
	for n := range r.Writers {
		r.readBack(ctx, r.target(n), r.key(n))
	}
	if r.Watch {
		for r.ledger.IsWatchBehind() && ctx.Err() == nil {
			sleep(ctx, 10*time.Millisecond)
		}
		r.ledger.EndWatch()
	}
}

func (r *run) readBack(ctx context.Context, target Target, key string) {
	for {
		err := r.get(ctx, target, key)
		if err == nil {
			return
		}
		if ctx.Err() != nil {
			r.ledger.Wrong(ledger.Unreadable, "%s cannot be read at the end: %v", key, err)
			return
		}
		r.log.failed("get at the end", err)
		sleep(ctx, retryPause)
	}
}
