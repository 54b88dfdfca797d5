//go:build linux

package main

import (
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"drystone/load/internal/must"
)

const (
	growthFactor = 10
	// Linear growth multiplies the CPU time by 10, and quadratic growth by 100.
	cpuFactorMax = 30
	// /proc counts CPU time in these steps.
	cpuTick = 10 * time.Millisecond
	// A shorter time is mostly rounding and the ordinary client's work.
	cpuTimeMin = 5 * cpuTick
)

// measureGrowth runs each load at a tenth of its size and then at its full size.
func measureGrowth(t *trial) {
	const repeats = 200
	client := t.connect()
	keyOf := func(size, number int) string { return fmt.Sprintf("/growth/%d/%d", size, number) }
	compare := func(what string, fullSize int, load func(size int)) {
		cpuTimeOf := func(size int) time.Duration {
			before := t.members[0].cpuTime()
			load(size)
			return t.members[0].cpuTime() - before
		}
		small := cpuTimeOf(max(1, fullSize/growthFactor))
		full := cpuTimeOf(fullSize)
		log.Printf("  %d %s took %v of CPU time, and a tenth of them took %v", fullSize, what, full, small)
		must.Hold(full <= cpuFactorMax*max(small, cpuTimeMin), "the CPU time grows faster than the number of %s", what)
	}

	compare("watchers", scaled(20_000), func(size int) {
		watching := t.connect()
		defer t.disconnect(watching)
		watchers := make([]clientv3.WatchChan, size)
		t.each("watchers", size, setupConcurrency, func(number int) { watchers[number] = t.watch(watching, "/config") })
		must.Get(client.Put(t.ctx, "/config", "changed"))
		for _, responses := range watchers {
			expectValue(responses, "changed")
		}
	})
	compare("leases", scaled(10_000), func(size int) {
		t.each("leases", size, setupConcurrency, func(number int) {
			lease := must.Get(client.Grant(t.ctx, 3600)).ID
			must.Get(client.Put(t.ctx, keyOf(size, number), "leased", clientv3.WithLease(lease)))
		})
	})
	compare("operations per transaction", 120, func(size int) {
		var puts []clientv3.Op
		for number := range size {
			puts = append(puts, clientv3.OpPut(keyOf(size, number), "value"))
		}
		t.each("transactions", repeats, setupConcurrency, func(int) { must.Get(client.Txn(t.ctx).Then(puts...).Commit()) })
	})
	compare("bytes per key", scaled(50_000), func(size int) {
		padding := strings.Repeat("k", size)
		t.each("long keys", repeats, setupConcurrency, func(number int) { must.Get(client.Put(t.ctx, padding+keyOf(size, number), "value")) })
	})
	compare("users", scaled(3000), func(size int) {
		t.each("users", size, setupConcurrency, func(number int) {
			must.Get(client.UserAddWithOptions(t.ctx, fmt.Sprintf("user-%d-%d", size, number), "", &clientv3.UserAddOptions{NoPassword: true}))
		})
	})
}

// smallWrites reports a cost, to compare with a run that has fewer tenants.
func smallWrites(t *trial) {
	const writes = 10_000
	client := t.connect()

	before := t.members[0].cpuTime()
	t.each("puts", writes, setupConcurrency, func(number int) { must.Get(client.Put(t.ctx, fmt.Sprint("/small/", number), "value")) })
	log.Printf("  a put took %v of CPU time", (t.members[0].cpuTime()-before)/writes)
}

func (m member) cpuTime() time.Duration {
	stat := string(must.Get(os.ReadFile(fmt.Sprintf("/proc/%d/stat", m.Process.Cmd.Process.Pid))))
	// The program's name may contain spaces. User and system time are the 12th and 13th fields after it.
	fields := strings.Fields(stat[strings.LastIndex(stat, ")")+1:])
	return time.Duration(must.Get(strconv.Atoi(fields[11]))+must.Get(strconv.Atoi(fields[12]))) * cpuTick
}
