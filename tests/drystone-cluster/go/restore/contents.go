//go:build linux

// Writes the two states between which the cluster switches, and checks which one it has.

package main

import (
	"fmt"
	"log"

	clientv3 "go.etcd.io/etcd/client/v3"

	"drystone/load/internal/ledger"
	"drystone/load/internal/must"
	"drystone/load/internal/podgen"
	"drystone/load/internal/process"
)

const (
	valueBytes = 4000
	// keysPerTxn keeps a transaction below the default request size limit.
	keysPerTxn   = 300
	leasedPrefix = "/registry/events/"
	leaseSeconds = 24 * 60 * 60
)

type contents struct {
	pods     int64
	firstPod string
}

// podValue is the end of a real pod. That has the status, in which pods differ most.
func podValue(pods []podgen.Template, pod int) string {
	value := podgen.Value(pods, pod)
	return string(value[len(value)-valueBytes:])
}

func (c cluster) write(count int, put func(n int) clientv3.Op) {
	ctx, cancel := patiently()
	defer cancel()
	for first := 0; first < count; first += keysPerTxn {
		var puts []clientv3.Op
		for n := first; n < min(count, first+keysPerTxn); n++ {
			puts = append(puts, put(n))
		}
		// Repeating these puts after a timeout is harmless.
		process.Await(func() error {
			_, err := c.Members[0].Client().Txn(ctx).Then(puts...).Commit()
			return err
		})
	}
}

func (c cluster) fill(pods []podgen.Template) contents {
	ctx, cancel := patiently()
	defer cancel()
	client := c.Members[0].Client()

	count := *megabytes * 1_000_000 / valueBytes
	c.write(count, func(n int) clientv3.Op { return clientv3.OpPut(podgen.Key(n), podValue(pods, n)) })

	// Like Kubernetes' events, these keys share their leases.
	var lease clientv3.LeaseID
	c.write(*leasedKeys, func(n int) clientv3.Op {
		if n%100 == 0 {
			lease = must.Get(client.Grant(ctx, leaseSeconds)).ID
		}
		return clientv3.OpPut(fmt.Sprint(leasedPrefix, n), podValue(pods, n)[:600], clientv3.WithLease(lease))
	})
	return contents{pods: int64(count), firstPod: podValue(pods, 0)}
}

// change deletes only a few pods, so that the rollback has a store of the full size too.
func (c cluster) change(pods []podgen.Template, before contents) contents {
	updated := min(*changedMB, *megabytes) * 1_000_000 / valueBytes
	c.write(updated, func(n int) clientv3.Op { return clientv3.OpPut(podgen.Key(n), podValue(pods, n+1)) })

	const deleted = 100
	after := contents{pods: before.pods - deleted, firstPod: "changed"}
	changes := []clientv3.Op{clientv3.OpPut(podgen.Key(0), after.firstPod)}
	for n := range deleted {
		changes = append(changes, clientv3.OpDelete(podgen.Key(n+1)))
	}

	ctx, cancel := patiently()
	defer cancel()
	must.Get(c.Members[0].Client().Txn(ctx).Then(changes...).Commit())
	return after
}

func (c cluster) verify(expected contents) {
	ctx, cancel := patiently()
	defer cancel()
	revision := must.Get(c.Members[0].Client().Get(ctx, podgen.Key(0))).Header.Revision

	var hashes []ledger.Hash
	for _, m := range c.Members {
		for prefix, count := range map[string]int64{podgen.Prefix: expected.pods, leasedPrefix: int64(*leasedKeys)} {
			found := must.Get(m.Client().Get(ctx, prefix, clientv3.WithPrefix(), clientv3.WithCountOnly())).Count
			must.Hold(found == count, "%v has %d keys in %s, expected %d", m, found, prefix, count)
		}
		first := must.Get(m.Client().Get(ctx, podgen.Key(0))).Kvs
		must.Hold(len(first) == 1 && string(first[0].Value) == expected.firstPod, "%v has a wrong value in %s", m, podgen.Key(0))
		hashes = append(hashes, ledger.Hash{Member: m.Name, Answer: must.Get(m.Client().HashKV(ctx, m.ClientURL, revision))})
	}

	distinct := ledger.New(func(text string) { log.Print(text) }).CheckHashes(revision, hashes)
	must.Hold(len(distinct) == 1, "the members' hashes differ")
	log.Printf("all members have %d pods and the hash %s", expected.pods, distinct[0])
}
