//go:build linux

package main

import (
	"context"
	"fmt"
	"log"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"drystone/load/internal/must"
	"drystone/load/internal/process"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// measureMove measures how long a move holds writes, for a client that tries the other cluster on error.
func measureMove() {
	const tenant, writeRate = "shop", 100
	from, to := found("east", 3), found("west", 3)
	from.addTenant(tenant, "500MiB")
	source, target := connect(tenant, from.Endpoints()...), connect(tenant, to.Endpoints()...)
	defer source.Close()
	defer target.Close()
	value := strings.Repeat("x", 300)
	putKeys(source, "bulk/", *keyCount, value)

	// Unlike clientv3's Put, these fail at once when there is no connection.
	current, other := pb.NewKVClient(source.ActiveConnection()), pb.NewKVClient(target.ActiveConnection())
	var written atomic.Int64
	var waits []time.Duration
	started := time.Now()
	stop := repeat(time.Second/writeRate, func(n int) {
		put := func(ctx context.Context) error {
			_, err := current.Put(ctx, &pb.PutRequest{Key: fmt.Append(nil, "live/", n), Value: []byte(value)})
			return err
		}
		begun := time.Now()
		for err := call(put); err != nil; err = call(put) {
			must.Hold(time.Since(begun) < process.Timeout, "neither cluster accepts writes: %v", err)
			current, other = other, current
			time.Sleep(probePause)
		}
		waits = append(waits, time.Since(begun))
		written.Add(1)
	})

	awaitMore("writes before the move", &written, writeRate)
	before, begun := written.Load(), time.Now()
	summary := must.Get(process.Output("drystone",
		from.ctlArgs("tenant", "move", tenant, "--to", strings.Join(to.Endpoints(), ","), "--yes", "-w", "json")...))
	log.Printf("moving %d keys took %v: %s", *keyCount, time.Since(begun).Round(time.Millisecond), summary)
	awaitMore("writes after the move", &written, writeRate)
	stop()

	held := slices.Max(waits[before:])
	log.Printf("at %.0f writes per second, the slowest write took %v, including retries; before the move, %v",
		float64(len(waits))/time.Since(started).Seconds(), held, slices.Max(waits[:before]))
	checkKeys(to, tenant, "bulk/", *keyCount, value)
	checkKeys(to, tenant, "live/", len(waits), value)
	must.Hold(held <= *holdMax, "the move held writes for %v; -hold-max is %v", held, *holdMax)
}
