package main

import (
	"context"
	"sync"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// cancelFanOuts sends gets of which the first answer cancels the others, beside puts on the same
// connection. The caller of every second fan-out gives up after 2 ms, so that even a slow server
// gets calls together with their cancellations.
func cancelFanOuts(t *trial) {
	c := t.connect(t.leader)
	defer t.startLight(c)()
	for round, begun := 0, time.Now(); time.Since(begun) < t.duration; round++ {
		ctx, cancel := context.WithTimeout(context.WithValue(t.ctx, abandoned{}, true), t.timeout)
		if round%2 == 1 {
			time.AfterFunc(2*time.Millisecond, cancel)
		}
		each(t.size, t.size, func(n int) {
			if _, err := c.Get(ctx, key(t.prefix, n)); err == nil {
				cancel()
			}
		})
		if ctx.Err() != context.Canceled {
			t.count("failed call", 1)
		}
		cancel()
	}
}

// missDeadlines sends `size` gets a second with a deadline of 100 ms to a member that pauses for
// 300 ms, beside puts on the same connection. A follower's pause is no reason for an election.
func missDeadlines(t *trial) {
	c := t.connect(t.follower)
	defer t.startLight(c)()
	var all sync.WaitGroup
	begun := time.Now()
	all.Go(func() {
		for time.Since(begun) < t.duration {
			check(syscall.Kill(t.follower.pid, syscall.SIGSTOP))
			time.Sleep(300 * time.Millisecond)
			check(syscall.Kill(t.follower.pid, syscall.SIGCONT))
			time.Sleep(400 * time.Millisecond)
		}
	})
	for n := 0; time.Since(begun) < t.duration; n++ {
		time.Sleep(time.Until(begun.Add(time.Duration(n) * time.Second / time.Duration(t.size))))
		all.Go(func() {
			ctx, done := context.WithTimeout(context.WithValue(t.ctx, abandoned{}, true), 100*time.Millisecond)
			defer done()
			// The client has counted every error but the deadline.
			_, _ = c.Get(ctx, t.prefix)
		})
	}
	all.Wait()
}

func readLargeValues(t *trial) {
	c := t.connect(t.leader)
	each(t.size, t.size, func(n int) { t.read(c, t.longTimeout(), 1, key(largePrefix, n%largeCount)) })
}

func putAtOnce(t *trial) {
	c, small := t.connect(t.leader), value(100)
	each(t.size, t.size, func(n int) { t.do(c, t.longTimeout(), clientv3.OpPut(key(t.prefix, n), small)) })
}

func putLargeAtOnce(t *trial) {
	c, put := t.connect(t.leader), clientv3.OpPut(t.prefix, value(megabyte))
	each(t.size, t.size, func(int) { t.do(c, t.longTimeout(), put) })
}

// readPages has two clients read three pages each at once.
func readPages(t *trial) {
	clients := []*client{t.connect(t.leader), t.connect(t.leader)}
	each(6, 6, func(n int) {
		t.read(clients[n%2], t.longTimeout(), min(t.size, pageLimit), pagePrefix,
			clientv3.WithPrefix(), clientv3.WithLimit(pageLimit))
	})
}

// loop repeats an operation for the trial's duration, `atOnce` at a time on each of some
// connections. Calls go on until the trial ends.
func (t *trial) loop(connections, atOnce int, op clientv3.Op) {
	for range connections {
		c := t.connect(t.leader)
		for range atOnce {
			go func() {
				for begun := time.Now(); time.Since(begun) < t.duration; {
					t.do(c, t.longTimeout(), op)
				}
			}()
		}
	}
	time.Sleep(t.duration)
}

func loopLists(t *trial) {
	t.loop(1, 4, clientv3.OpGet(pairsPrefix, clientv3.WithPrefix()))
}

func loopKeysOnly(t *trial) {
	t.loop(1, 32, clientv3.OpGet(pairsPrefix, clientv3.WithPrefix(), clientv3.WithKeysOnly()))
}

func loopLargePages(t *trial) {
	t.loop(2, 1, clientv3.OpGet(largePagePrefix, clientv3.WithPrefix(), clientv3.WithLimit(pageLimit)))
}

func loopLargePuts(t *trial) {
	t.loop(1, t.size, clientv3.OpPut(t.prefix, value(megabyte)))
}
