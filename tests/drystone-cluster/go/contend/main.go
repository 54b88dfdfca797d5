// Contend takes every second turn at a lock and in an election, with etcd's own packages. Its partner
// is tests/drystone-conformance/tests/it/rust_client/go.rs.
package main

import (
	"context"
	"log"
	"os"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	recipe "go.etcd.io/etcd/client/v3/experimental/recipes"

	"drystone/load/internal/must"
)

const turns = 1000

var ctx = context.Background()

func takeTurn(client *clientv3.Client, name string, turn int64) {
	write := func(expected int64) {
		version := must.Get(client.Put(ctx, "turns", "", clientv3.WithPrevKV())).PrevKv.Version
		if version != expected {
			log.Fatalf("%s, turn %d: version %d instead of %d", name, turn, version, expected)
		}
	}
	write(2 * turn)
	isLast := turn%turns == turns-1
	for !isLast && must.Get(client.Get(ctx, name+"/", clientv3.WithPrefix())).Count != 2 {
		time.Sleep(time.Millisecond)
	}
	write(2*turn + 1)
}

func main() {
	client := must.Get(clientv3.NewFromURLs(os.Args[1:]))
	session := must.Get(concurrency.NewSession(client))

	must.Do(recipe.NewBarrier(client, "start-lock").Wait())
	mutex := concurrency.NewMutex(session, "lock")
	for turn := int64(1); turn < turns; turn += 2 {
		must.Do(mutex.Lock(ctx))
		takeTurn(client, "lock", turn)
		must.Do(mutex.Unlock(ctx))
	}

	item := must.Get(recipe.NewQueue(client, "to-go").Dequeue())
	must.Do(recipe.NewQueue(client, "to-rust").Enqueue(item))

	must.Do(recipe.NewBarrier(client, "start-election").Wait())
	election := concurrency.NewElection(session, "election")
	if leader := string(must.Get(election.Leader(ctx)).Kvs[0].Value); leader != "rust" {
		log.Fatalf("the first leader is %q", leader)
	}
	for turn := int64(turns + 1); turn < 2*turns; turn += 2 {
		must.Do(election.Campaign(ctx, "go"))
		takeTurn(client, "election", turn)
		must.Do(election.Resign(ctx))
	}

	end := recipe.NewDoubleBarrier(session, "end", 2)
	must.Do(end.Enter())
	must.Do(end.Leave())
}
