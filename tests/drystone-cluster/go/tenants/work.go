//go:build linux

package main

import (
	"context"
	"fmt"
	"log"
	"sync/atomic"
	"time"

	"drystone/load/internal/harness"
	"drystone/load/internal/must"
	"drystone/load/internal/process"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// call runs one request with the usual timeout.
func call(request func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), harness.RequestTimeout)
	defer cancel()
	return request(ctx)
}

// repeat calls step in the background, at most once per interval, until stop is called. If a step
// fails, stop fails too.
func repeat(interval time.Duration, step func(n int)) (stop func()) {
	var stopping atomic.Bool
	ended := make(chan error, 1)
	go func() {
		err := must.Attempt(func() {
			ticks := time.Tick(interval)
			for n := 0; !stopping.Load(); n++ {
				step(n)
				<-ticks
			}
		})
		if err != nil {
			log.Print("FAILED: ", err)
		}
		ended <- err
	}()
	return func() {
		stopping.Store(true)
		must.Do(<-ended)
	}
}

// awaitMore waits until a counter has grown by count.
func awaitMore(what string, counter *atomic.Int64, count int64) {
	wanted := counter.Load() + count
	process.Await(func() error {
		if missing := wanted - counter.Load(); missing > 0 {
			return fmt.Errorf("%d more %s are needed", missing, what)
		}
		return nil
	})
}

// putKeys writes numbered keys, and returns the last revision.
func putKeys(client *clientv3.Client, prefix string, count int, value string) (revision int64) {
	const perTxn = 125
	for first := 0; first < count; first += perTxn {
		var puts []clientv3.Op
		for n := first; n < min(count, first+perTxn); n++ {
			puts = append(puts, clientv3.OpPut(fmt.Sprint(prefix, n), value))
		}
		process.Await(func() error {
			return call(func(ctx context.Context) error {
				response, err := client.Txn(ctx).Then(puts...).Commit()
				if err == nil {
					revision = response.Header.Revision
				}
				return err
			})
		})
	}
	return revision
}

// checkKeys fails unless a prefix has exactly count keys, all with this value.
func checkKeys(c cluster, tenant, prefix string, count int, value string) {
	client := connect(tenant, c.Endpoints()...)
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), process.Timeout)
	defer cancel()
	var list *clientv3.GetResponse
	process.Await(func() (err error) {
		list, err = client.Get(ctx, prefix, clientv3.WithPrefix())
		return err
	})

	must.Hold(len(list.Kvs) == count, "%s has %d keys in %s, expected %d", c.Dir, len(list.Kvs), prefix, count)
	for _, pair := range list.Kvs {
		must.Hold(string(pair.Value) == value, "%s has %v, expected the value %q", c.Dir, pair, value)
	}
}
