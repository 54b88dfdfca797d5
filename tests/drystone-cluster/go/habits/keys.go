package main

import (
	"context"
	"crypto/rand"
	"fmt"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// The prefixes of keys that trials on one cluster share, and only read.
const (
	largePrefix     = "large/"
	pagePrefix      = "page/"
	largePagePrefix = "large-page/"
	pairsPrefix     = "pairs/"
)

const (
	megabyte   = 1_000_000
	largeCount = 16
	// pageLimit is kube-apiserver's.
	pageLimit = 500
)

func largeValues(t *trial)  { t.store(largePrefix, largeCount, megabyte) }
func pageOfValues(t *trial) { t.store(pagePrefix, t.size, 200_000) }
func largePage(t *trial)    { t.store(largePagePrefix, t.size, megabyte) }
func manyPairs(t *trial)    { t.store(pairsPrefix, t.size, 100) }

func key(prefix string, n int) string {
	return fmt.Sprintf("%s%07d", prefix, n)
}

// value cannot be compressed.
func value(bytes int) string {
	random := make([]byte, bytes)
	must(rand.Read(random))
	return string(random)
}

// store puts `count` keys, unless an earlier trial did.
func (t *trial) store(prefix string, count, valueBytes int) {
	c, stored := t.leader.control, 0
	insist("count keys", func(ctx context.Context) error {
		answer, err := c.Get(ctx, prefix, clientv3.WithPrefix(), clientv3.WithCountOnly())
		if err == nil {
			stored = int(answer.Count)
		}
		return err
	})
	if stored == count {
		return
	}
	batch := min(max(megabyte/valueBytes, 1), 100)
	each((count+batch-1)/batch, 8, func(n int) {
		var puts []clientv3.Op
		for k := n * batch; k < min((n+1)*batch, count); k++ {
			puts = append(puts, clientv3.OpPut(key(prefix, k), value(valueBytes)))
		}
		insist("store keys", func(ctx context.Context) error {
			_, err := c.Txn(ctx).Then(puts...).Commit()
			return err
		})
	})
}
