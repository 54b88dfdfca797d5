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
)

const turns = 1000

var ctx = context.Background()

func check(err error) {
	if err != nil {
		log.Panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func takeTurn(client *clientv3.Client, name string, turn int64) {
	write := func(expected int64) {
		version := must(client.Put(ctx, "turns", "", clientv3.WithPrevKV())).PrevKv.Version
		if version != expected {
			log.Fatalf("%s, turn %d: version %d instead of %d", name, turn, version, expected)
		}
	}
	write(2 * turn)
	isLast := turn%turns == turns-1
	for !isLast && must(client.Get(ctx, name+"/", clientv3.WithPrefix())).Count != 2 {
		time.Sleep(time.Millisecond)
	}
	write(2*turn + 1)
}

func main() {
	client := must(clientv3.NewFromURLs(os.Args[1:]))
	session := must(concurrency.NewSession(client))

	check(recipe.NewBarrier(client, "start-lock").Wait())
	mutex := concurrency.NewMutex(session, "lock")
	for turn := int64(1); turn < turns; turn += 2 {
		check(mutex.Lock(ctx))
		takeTurn(client, "lock", turn)
		check(mutex.Unlock(ctx))
	}

	item := must(recipe.NewQueue(client, "to-go").Dequeue())
	check(recipe.NewQueue(client, "to-rust").Enqueue(item))

	check(recipe.NewBarrier(client, "start-election").Wait())
	election := concurrency.NewElection(session, "election")
	if leader := string(must(election.Leader(ctx)).Kvs[0].Value); leader != "rust" {
		log.Fatalf("the first leader is %q", leader)
	}
	for turn := int64(turns + 1); turn < 2*turns; turn += 2 {
		check(election.Campaign(ctx, "go"))
		takeTurn(client, "election", turn)
		check(election.Resign(ctx))
	}

	end := recipe.NewDoubleBarrier(session, "end", 2)
	check(end.Enter())
	check(end.Leave())
}
