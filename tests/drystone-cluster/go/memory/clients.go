//go:build linux

package main

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"fmt"
	"log"
	"maps"
	"slices"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/stats"
	"google.golang.org/grpc/status"

	"drystone/load/internal/must"
)

const (
	// Many clients are set up so many at a time.
	setupConcurrency = 32
	sessionSeconds   = 15
	ordinaryPause    = 200 * time.Millisecond
	ordinaryWatchers = 100
)

// connect opens a connection to the trial's endpoint as loadUser.
func (t *trial) connect(options ...grpc.DialOption) *clientv3.Client {
	return t.connectTo(t.endpoint, clientv3.Config{Token: t.token, DialOptions: options})
}

// connectTo returns a client that lasts until disconnect, or until the trial ends.
func (t *trial) connectTo(endpoint string, config clientv3.Config) *clientv3.Client {
	config.Context = t.ctx
	config.Endpoints = []string{endpoint}
	config.Logger = zap.NewNop()
	config.TLS = &tls.Config{InsecureSkipVerify: true} // the certificate is self-signed
	config.DialOptions = append(config.DialOptions, grpc.WithStatsHandler(&t.retries))
	client := must.Get(clientv3.New(config))

	t.clientsMutex.Lock()
	defer t.clientsMutex.Unlock()
	t.clients[client] = true
	return client
}

func (t *trial) connectMany(count int, options ...grpc.DialOption) []*clientv3.Client {
	clients := make([]*clientv3.Client, count)
	t.each("connections", count, setupConcurrency, func(number int) {
		clients[number] = t.connect(options...)
		t.awaitConnection(clients[number])
	})
	return clients
}

// awaitConnection is needed because a client without a password dials only for its first call.
func (t *trial) awaitConnection(client *clientv3.Client) {
	must.Get(healthpb.NewHealthClient(client.ActiveConnection()).Check(t.ctx, &healthpb.HealthCheckRequest{}))
}

func (t *trial) disconnect(client *clientv3.Client) {
	client.Close()

	t.clientsMutex.Lock()
	defer t.clientsMutex.Unlock()
	delete(t.clients, client)
}

func (t *trial) closeClients() {
	t.clientsMutex.Lock()
	defer t.clientsMutex.Unlock()

	// Closing a client takes a few wakeups, which add up for thousands on a busy machine.
	var closing sync.WaitGroup
	for client := range t.clients {
		closing.Go(func() { client.Close() })
	}
	closing.Wait()
	clear(t.clients)
}

// watch returns once the member has created the watcher.
func (t *trial) watch(client *clientv3.Client, key string, options ...clientv3.OpOption) clientv3.WatchChan {
	responses := client.Watch(t.ctx, key, append(options, clientv3.WithCreatedNotify())...)
	must.Hold(nextResponse(responses).Created, "the first response for %s is not its creation", key)
	return responses
}

func nextResponse(responses clientv3.WatchChan) clientv3.WatchResponse {
	response, isOpen := <-responses
	must.Hold(isOpen, "a watch has ended")
	must.Do(response.Err())
	return response
}

// expectValue is for a watcher that has one event outstanding.
func expectValue(responses clientv3.WatchChan, value string) {
	events := nextResponse(responses).Events
	must.Hold(len(events) == 1 && string(events[0].Kv.Value) == value, "a watcher got %d events, and not just the expected one", len(events))
}

func startSession(client *clientv3.Client, seconds int) *concurrency.Session {
	return must.Get(concurrency.NewSession(client, concurrency.WithTTL(seconds)))
}

func checkAlive(session *concurrency.Session) {
	must.Hold(session.Ctx().Err() == nil, "a session has expired")
}

// randomValue does not compress.
func randomValue(length int) string {
	value := make([]byte, length)
	must.Get(rand.Read(value))
	return string(value)
}

// startOrdinaryClient does what applications do, and must not notice the load. It holds a lock and
// has watchers. In each round it also connects, logs in, writes and reads.
func (t *trial) startOrdinaryClient() (stop func()) {
	root := clientv3.Config{Username: "root", Password: password}
	lasting := t.connectTo(t.endpoint, root)
	session := startSession(lasting, sessionSeconds)
	must.Do(concurrency.NewMutex(session, "/ordinary-lock").Lock(t.ctx))
	keyOf := func(number int) string { return fmt.Sprint("/ordinary/", number%ordinaryWatchers) }
	var watchers []clientv3.WatchChan
	for number := range ordinaryWatchers {
		watchers = append(watchers, t.watch(lasting, keyOf(number)))
	}

	round := func(number int) {
		fresh := t.connectTo(t.endpoint, root)
		defer t.disconnect(fresh)

		value := randomValue(3000)
		must.Get(fresh.Put(t.ctx, keyOf(number), value))
		read := must.Get(fresh.Get(t.ctx, keyOf(number))).Kvs
		must.Hold(len(read) == 1 && string(read[0].Value) == value, "a read differs from the write before it")
		expectValue(watchers[number%ordinaryWatchers], value)
		checkAlive(session)
	}
	return t.repeat(1, ordinaryPause, func(_, number int) {
		begun := time.Now()
		err := must.Attempt(func() { round(number) })
		t.result.slowestRound = max(t.result.slowestRound, time.Since(begun))
		must.Hold(err == nil, "the ordinary client: %v", err)
	})
}

// retries counts failed gRPC calls by method and error. In a trial that passes, the client has hidden them all.
type retries struct {
	mutex  sync.Mutex
	counts map[string]int
}

type methodKey struct{}

func (r *retries) TagRPC(ctx context.Context, call *stats.RPCTagInfo) context.Context {
	return context.WithValue(ctx, methodKey{}, call.FullMethodName)
}

func (r *retries) HandleRPC(ctx context.Context, event stats.RPCStats) {
	end, isEnd := event.(*stats.End)
	if !isEnd || end.Error == nil || status.Code(end.Error) == codes.Canceled {
		return
	}

	r.mutex.Lock()
	defer r.mutex.Unlock()
	if r.counts == nil {
		r.counts = map[string]int{}
	}
	r.counts[fmt.Sprint(ctx.Value(methodKey{}), ": ", end.Error)]++
}

func (*retries) TagConn(ctx context.Context, _ *stats.ConnTagInfo) context.Context { return ctx }

func (*retries) HandleConn(context.Context, stats.ConnStats) {}

// log shows the most frequent errors, and returns the number of all.
func (r *retries) log() (total int) {
	const shownMax = 5
	r.mutex.Lock()
	defer r.mutex.Unlock()

	byFrequency := func(a, b string) int { return r.counts[b] - r.counts[a] }
	for rank, text := range slices.SortedFunc(maps.Keys(r.counts), byFrequency) {
		if rank < shownMax {
			log.Printf("  %d times %s", r.counts[text], text)
		}
		total += r.counts[text]
	}
	return total
}
