//go:build linux

package main

import (
	"context"
	"fmt"
	"log"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"google.golang.org/grpc/metadata"

	"drystone/load/internal/must"
	"drystone/load/internal/process"
)

func (t *trial) connectToEach() (clients []*clientv3.Client) {
	for _, m := range t.members {
		clients = append(clients, t.connectTo(m.ClientURL, clientv3.Config{Token: t.token}))
	}
	return clients
}

// spareFollower neither leads nor serves the ordinary client.
func (t *trial) spareFollower() member {
	if t.members[1].metric("etcd_server_is_leader") == 0 {
		return t.members[1]
	}
	return t.members[2]
}

func (m member) whileFrozen(work func()) {
	m.Signal(syscall.SIGSTOP)
	defer m.Signal(syscall.SIGCONT)
	work()
}

// loginElsewhere opens a watch stream on a member that cannot know the token yet. The stream then
// needs more memory than all anonymous callers may have together.
func loginElsewhere(t *trial) {
	const watchers = 3000
	const keyBytes = 4000
	keyOf := func(number int) string { return fmt.Sprintf("/%0*d", keyBytes, number) }
	first := t.connect()
	behind := t.spareFollower()

	// The connection exists already, so that the call arrives as soon as the member continues.
	client := t.connectTo(behind.ClientURL, clientv3.Config{})
	t.awaitConnection(client)
	var ctx context.Context
	created := make(chan clientv3.WatchChan, 1)
	behind.whileFrozen(func() {
		token := must.Get(first.Authenticate(t.ctx, loadUser, password)).Token
		ctx = metadata.AppendToOutgoingContext(t.ctx, rpctypes.TokenFieldNameGRPC, token)
		t.background.Go(func() { created <- client.Watch(ctx, "/config") })
		t.pause(500 * time.Millisecond)
	})
	responses := <-created

	t.each("watchers with long keys", scaled(watchers), setupConcurrency, func(number int) {
		nextResponse(client.Watch(ctx, keyOf(number), clientv3.WithCreatedNotify()))
	})
	log.Printf("  clients are charged %d MiB", behind.metric("drystone_client_bytes")>>20)

	value := randomValue(largeBytes)
	must.Get(client.Put(ctx, "/config", value))
	expectValue(responses, value)
}

func freeze(t *trial) {
	const frozenFor = 15 * time.Second
	clients := t.connectToEach()
	var watchers []clientv3.WatchChan
	for _, client := range clients {
		watchers = append(watchers, t.watch(client, "/config"))
	}
	put := func(value string) { must.Get(clients[0].Put(t.ctx, "/config", value)) }
	expect := func(value string) {
		for _, responses := range watchers {
			expectValue(responses, value)
		}
	}

	t.spareFollower().whileFrozen(func() {
		log.Print("  a member is frozen for ", frozenFor)
		put("frozen")
		t.pause(frozenFor)
	})
	expect("frozen")

	for index, m := range t.members {
		must.Get(clients[index].Defragment(t.ctx, m.ClientURL))
	}
	put("defragmented")
	expect("defragmented")
}

// churn shows leaks, if it runs for an hour or more.
func churn(t *trial) {
	const workers = 8
	const reports = 4
	admins := t.connectToEach()

	var rounds atomic.Int64
	stopWorkers := t.repeat(workers, 100*time.Millisecond, func(worker, round int) {
		endpoint := t.members[round%len(t.members)].ClientURL
		t.visit(admins[worker%len(admins)], fmt.Sprintf("visitor-%d-%d", worker, round), endpoint)
		rounds.Add(1)
	})

	// Each compaction keeps the history since the one before, which running watchers may need.
	var revision int64
	currentRevision := func() int64 { return must.Get(admins[0].Get(t.ctx, "/")).Header.Revision }
	for end := time.Now().Add(*churnTime); time.Now().Before(end); {
		revision = currentRevision()
		t.pause(min(*churnTime/reports, time.Minute))
		must.Get(admins[0].Compact(t.ctx, revision, clientv3.WithCompactPhysical()))
		log.Printf("  %d visits; the first member uses %d MiB", rounds.Load(), t.members[0].cgroup.anonymousBytes()>>20)
	}
	stopWorkers()

	revision = currentRevision()
	var hashes []uint32
	for index, m := range t.members {
		// A linearizable read waits until the member has applied the revision.
		must.Get(admins[index].Get(t.ctx, "/"))
		hashes = append(hashes, must.Get(admins[index].HashKV(t.ctx, m.ClientURL, revision)).Hash)
	}
	must.Hold(slices.Min(hashes) == slices.Max(hashes), "the members' hashes differ: %v", hashes)
	must.Get(process.Output(*drystone, "utl", "backup", "verify", t.backupURL()))
}

// visit creates a user who connects, watches, takes a lock, writes a leased key and leaves nothing behind.
func (t *trial) visit(admin *clientv3.Client, user, endpoint string) {
	must.Get(admin.UserAdd(t.ctx, user, password))
	must.Get(admin.UserGrantRole(t.ctx, user, "root"))
	client := t.connectTo(endpoint, clientv3.Config{Username: user, Password: password})

	key := "/visitors/" + user
	responses := t.watch(client, key)
	session := startSession(client, sessionSeconds)
	must.Do(concurrency.NewMutex(session, lockName).Lock(t.ctx))
	must.Get(client.Put(t.ctx, key, user, clientv3.WithLease(session.Lease())))
	expectValue(responses, user)

	must.Do(session.Close())
	t.disconnect(client)
	must.Get(admin.UserDelete(t.ctx, user))
}
