//go:build linux

package main

import (
	"fmt"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding/gzip"

	"drystone/load/internal/must"
)

const largeBytes = 1_000_000

func sharedPuts(count int) func(*trial) {
	return func(t *trial) { t.putAtOnce(scaled(count), t.connect()) }
}

func gzipPuts(t *trial) {
	t.putAtOnce(scaled(150), t.connect(grpc.WithDefaultCallOptions(grpc.UseCompressor(gzip.Name))))
}

func separatePuts(t *trial) {
	clients := t.connectMany(scaled(400))
	t.putAtOnce(len(clients), clients...)
}

func slowUploads(t *trial) {
	slow := &network{uploadBytesPerSecond: 100_000}
	clients := t.connectMany(scaled(150), slow.dialer())
	t.putAtOnce(len(clients), clients...)
}

// putAtOnce spreads large puts over the clients. Each connection must also keep a session alive.
func (t *trial) putAtOnce(count int, clients ...*clientv3.Client) {
	sessions := make([]*concurrency.Session, len(clients))
	t.each("sessions", len(clients), setupConcurrency, func(number int) {
		sessions[number] = startSession(clients[number], sessionSeconds)
	})

	value := randomValue(largeBytes)
	t.each("puts", count, count, func(number int) {
		must.Get(clients[number%len(clients)].Put(t.ctx, fmt.Sprint("/uploads/", number), value))
	})

	for _, session := range sessions {
		checkAlive(session)
	}
	t.checkVersions("/uploads/", count, 1)
}

func largeTransactions(t *trial) {
	const operations = 100
	count := scaled(100)
	client := t.connect()

	// The second round returns the values of the first.
	var previous string
	for round := range 2 {
		value := randomValue(largeBytes / operations)
		t.each("transactions", count, count, func(number int) {
			var puts []clientv3.Op
			for operation := range operations {
				puts = append(puts, clientv3.OpPut(fmt.Sprintf("/uploads/%d/%d", number, operation), value, clientv3.WithPrevKV()))
			}
			for _, response := range must.Get(client.Txn(t.ctx).Then(puts...).Commit()).Responses {
				returned := response.GetResponsePut().GetPrevKv().GetValue()
				must.Hold(string(returned) == previous, "a put of round %d returns a wrong previous value", round)
			}
		})
		previous = value
	}
	t.checkVersions("/uploads/", count*operations, 2)
}

// checkVersions finds writes that were lost, or that a retry has applied twice.
func (t *trial) checkVersions(prefix string, count int, version int64) {
	stored := must.Get(t.connect().Get(t.ctx, prefix, clientv3.WithPrefix(), clientv3.WithKeysOnly())).Kvs
	must.Hold(len(stored) == count, "%d of %d keys exist", len(stored), count)
	for _, kv := range stored {
		must.Hold(kv.Version == version, "%s was written %d times instead of %d", kv.Key, kv.Version, version)
	}
}
