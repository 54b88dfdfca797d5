//go:build linux

package main

import (
	"fmt"
	"log"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/types/known/emptypb"

	"drystone/load/internal/must"
)

// watchingClients is the capacity that docs/reference/limits.md promises.
func watchingClients(t *trial) {
	const watchersPerClient = 20
	// An event above 64 KiB cannot use the reserves.
	const sharedBytes = 70_000
	ownKey := func(client, watcher int) string { return fmt.Sprintf("/services/%d/%d", client, watcher) }

	count := scaled(3300)
	clients := make([]*clientv3.Client, count)
	shared := make([]clientv3.WatchChan, count)
	lastOwn := make([]clientv3.WatchChan, count)
	t.each("clients", count, setupConcurrency, func(number int) {
		clients[number] = t.connect()
		shared[number] = t.watch(clients[number], "/config")
		for watcher := 1; watcher < watchersPerClient; watcher++ {
			lastOwn[number] = t.watch(clients[number], ownKey(number, watcher))
		}
	})
	t.logCharges()

	value := randomValue(sharedBytes)
	must.Get(clients[0].Put(t.ctx, "/config", value))
	t.each("shared events", count, count, func(number int) { expectValue(shared[number], value) })

	t.each("own events", count, setupConcurrency, func(number int) {
		must.Get(clients[number].Put(t.ctx, ownKey(number, watchersPerClient-1), "up"))
		expectValue(lastOwn[number], "up")
	})
}

func (t *trial) logCharges() {
	first := t.members[0]
	log.Printf("  clients are charged %d of %d MiB, and the member uses %d MiB", first.metric("drystone_client_bytes")>>20,
		first.metric("drystone_client_bytes_max")>>20, first.cgroup.anonymousBytes()>>20)
}

const lockName = "/contended"

func serviceLocks(waiters int) func(*trial) {
	return func(t *trial) { t.contend(waiters, t.lockInService) }
}

func (t *trial) lockInService(session *concurrency.Session) error {
	// The service's messages are in etcd's server module. Its request has only a name and a lease.
	fields := protowire.AppendString(protowire.AppendTag(nil, 1, protowire.BytesType), lockName)
	fields = protowire.AppendVarint(protowire.AppendTag(fields, 2, protowire.VarintType), uint64(session.Lease()))
	request := new(emptypb.Empty)
	request.ProtoReflect().SetUnknown(fields)
	return session.Client().ActiveConnection().Invoke(t.ctx, "/v3lockpb.Lock/Lock", request, new(emptypb.Empty))
}

func clientMutexes(t *trial) {
	t.contend(2000, func(session *concurrency.Session) error { return concurrency.NewMutex(session, lockName).Lock(t.ctx) })
}

// contend lets clients queue for a lock, each with a connection and a session, and then passes the lock through all of them.
func (t *trial) contend(waiters int, lock func(*concurrency.Session) error) {
	const defaultSessionSeconds = 60
	count := scaled(waiters)
	first := startSession(t.connect(), defaultSessionSeconds)
	must.Do(lock(first))
	var holder atomic.Pointer[concurrency.Session]
	holder.Store(first)
	release := func(session *concurrency.Session) {
		checkAlive(session)
		holder.Store(nil)
		must.Do(session.Close())
	}

	// The earlier clients already wait while the later ones open their streams.
	released := make([]chan struct{}, count)
	t.each("waiters", count, setupConcurrency, func(number int) {
		session := startSession(t.connect(), defaultSessionSeconds)
		released[number] = make(chan struct{})
		t.background.Go(func() {
			defer close(released[number])
			t.attempt(func() {
				must.Do(lock(session))
				must.Hold(holder.CompareAndSwap(nil, session), "two clients hold the lock")
				release(session)
			})
		})
	})
	t.await(func() error {
		keys := must.Get(first.Client().Get(t.ctx, lockName+"/", clientv3.WithPrefix(), clientv3.WithCountOnly())).Count
		if waiting := int(keys) - 1; waiting != count {
			return fmt.Errorf("%d of %d clients wait", waiting, count)
		}
		return nil
	})
	t.logCharges()

	release(first)
	t.each("lock holders", count, count, func(number int) { <-released[number] })
}

func lostWatchers(t *trial) {
	// Streams count as stalled after 5 s.
	const outageSeconds = 10
	var failing network
	clients := t.connectMany(scaled(600), failing.dialer())
	watchers := make([]clientv3.WatchChan, len(clients))
	t.each("watchers", len(clients), setupConcurrency, func(number int) { watchers[number] = t.watch(clients[number], "/config") })

	value := randomValue(largeBytes)
	healthy := t.connect()
	func() {
		failing.outage.Lock()
		defer failing.outage.Unlock()

		must.Get(healthy.Put(t.ctx, "/config", value))
		t.each("large writes and reads during the outage", outageSeconds, 1, func(int) {
			must.Get(healthy.Put(t.ctx, "/healthy", value))
			must.Get(healthy.Get(t.ctx, "/healthy"))
			t.pause(time.Second)
		})
		t.logCharges()
	}()

	t.each("events after the outage", len(watchers), len(watchers), func(number int) { expectValue(watchers[number], value) })
}
