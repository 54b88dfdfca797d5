//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"drystone/load/internal/harness"
	"drystone/load/internal/must"
	"drystone/load/internal/process"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	probePause = 5 * time.Millisecond
	floodTurns = 5
	// listedKeys of 1 KB are in each list of a flood.
	listedKeys = 2000
)

// probe is a tenant that writes, reads and watches a counter. Any error or gap fails the run.
type probe struct {
	stopping atomic.Bool
	ended    chan error
	writes   []time.Duration
	reads    []time.Duration
}

func startProbe(name string, endpoints []string) *probe {
	p := &probe{ended: make(chan error)}
	client := connect(name, endpoints...)
	events := watch(client, "counter")
	go func() {
		err := must.Attempt(func() { p.count(client, events) })
		client.Close()
		p.ended <- err
	}()
	return p
}

func (p *probe) count(client *clientv3.Client, events clientv3.WatchChan) {
	for n := 0; !p.stopping.Load(); n++ {
		value := fmt.Sprint(n)
		ctx, cancel := context.WithTimeout(context.Background(), harness.RequestTimeout)
		begun := time.Now()
		must.Get(client.Put(ctx, "counter", value))
		written := time.Now()
		read := must.Get(client.Get(ctx, "counter"))
		p.writes, p.reads = append(p.writes, written.Sub(begun)), append(p.reads, time.Since(written))
		cancel()
		var seen []*clientv3.Event
		for len(seen) == 0 {
			seen = next(events).Events
		}
		must.Hold(string(read.Kvs[0].Value) == value && len(seen) == 1 && string(seen[0].Kv.Value) == value,
			"after writing %s, read %v and saw %v", value, read.Kvs, seen)
		time.Sleep(probePause)
	}
}

func percentile(times []time.Duration, percent int) time.Duration {
	slices.Sort(times)
	return times[len(times)*percent/100].Round(10 * time.Microsecond)
}

// stop returns the p99 of writes and of reads.
func (p *probe) stop(when string) (writes, reads time.Duration) {
	p.stopping.Store(true)
	must.Do(<-p.ended)
	log.Printf("%s: no error in %d writes of another tenant; p50 and p99 of writes %v, %v; of reads %v, %v",
		when, len(p.writes), percentile(p.writes, 50), percentile(p.writes, 99), percentile(p.reads, 50), percentile(p.reads, 99))
	return percentile(p.writes, 99), percentile(p.reads, 99)
}

func measureFloods(c cluster) {
	c.addTenant("probe", "100MiB")
	c.addTenant("loud", "200MiB")
	loud := connect("loud", c.Endpoints()...)
	defer loud.Close()
	ctx := context.Background()
	for n := range listedKeys {
		must.Get(loud.Put(ctx, fmt.Sprint("listed/", n), strings.Repeat("x", 1000)))
	}
	beside := func(when string, work func()) (writes, reads time.Duration) {
		p := startProbe("probe", c.Endpoints())
		work()
		return p.stop(when)
	}

	// A shared disk changes its speed within seconds, so calm and flood take turns.
	for _, kind := range []string{"writes", "lists"} {
		var writeRatios, readRatios []float64
		for range floodTurns {
			calmWrites, calmReads := beside("calm", func() { time.Sleep(*phase) })
			stop := startFlood(kind, c)
			writes, reads := beside("a flood of "+kind, func() { time.Sleep(*phase) })
			stop()
			writeRatios = append(writeRatios, float64(writes)/float64(calmWrites))
			readRatios = append(readRatios, float64(reads)/float64(calmReads))
		}
		slices.Sort(writeRatios)
		slices.Sort(readRatios)
		log.Printf("in a flood of %s, the p99 is %.1f times the calm one for writes, and %.1f for reads: medians of %.1f and %.1f",
			kind, writeRatios[floodTurns/2], readRatios[floodTurns/2], writeRatios, readRatios)

		worst := max(writeRatios[floodTurns/2], readRatios[floodTurns/2])
		must.Hold(worst <= *slowdown,
			"a flood of %s multiplies another tenant's p99 by %.1f; -slowdown-max is %v", kind, worst, *slowdown)
	}

	// From here on, only errors count.
	c.ctl("tenant", "update", "loud", "--max-write-rate=100000")
	large := strings.Repeat("x", 500_000)
	beside("one key is rewritten, with ten times the quota", func() {
		for range 4000 {
			must.Get(loud.Put(ctx, "rewritten", large))
		}
	})
	kept := must.Get(loud.Get(ctx, "rewritten")).Header.Revision
	// A restore writes only the difference.
	must.Get(loud.Delete(ctx, "listed/", clientv3.WithPrefix()))
	beside("a tenant is restored", func() { c.ctl("tenant", "restore", "loud", "--to", fmt.Sprint(kept), "--yes") })
	beside("a tenant fills its quota, and deletes", func() {
		var err error
		for n := 0; err == nil; n++ {
			must.Hold(n < 1000, "the quota has no effect")
			_, err = loud.Put(ctx, fmt.Sprint("large/", n), large)
		}
		must.Hold(errors.Is(err, rpctypes.ErrNoSpace), "%v", err)
		time.Sleep(time.Second)
		must.Get(loud.Delete(ctx, "large/", clientv3.WithPrefix()))
		must.Get(loud.Put(ctx, "large/again", large))
	})
	beside("a tenant is moved in", func() {
		c.ctl("tenant", "export", "loud", "loud.db")
		c.addTenant("moved", "200MiB")
		c.ctl("tenant", "import", "moved", "loud.db", "--yes")
		time.Sleep(time.Second)
	})
}

func startFlood(kind string, c cluster) (stop func()) {
	args := append([]string{"-flood", kind, "-flooders", fmt.Sprint(*flooders)}, c.Endpoints()...)
	flooder := startChild("flood-"+kind, args...)
	time.Sleep(time.Second)
	return func() { stopChild(flooder) }
}

// startChild runs this program again with a low priority, since real clients have other machines.
func startChild(name string, args ...string) *process.Process {
	return process.Start(name, "nice", append([]string{"-n19", must.Get(os.Executable())}, args...)...)
}

func stopChild(child *process.Process) {
	must.Hold(!child.HasEnded(), "%s has failed", child.Name)
	child.Kill()
	log.Printf("  %s: %s", child.Name, lastLines(child.Name+".log", 1))
	// Its last requests must not slow the next calm turn.
	time.Sleep(time.Second)
}

// flood runs until it is killed, and prints its rate.
func flood(kind string, endpoints []string) {
	client := connect("loud", endpoints...)
	var done atomic.Int64
	for n := range *flooders {
		go func() {
			for ; ; done.Add(1) {
				if kind == "lists" {
					must.Get(client.Get(context.Background(), "listed/", clientv3.WithPrefix()))
				} else {
					must.Get(client.Put(context.Background(), fmt.Sprint("small/", n), strings.Repeat("x", 100)))
				}
			}
		}()
	}
	for begun := time.Now(); time.Since(begun) < 10*(*phase)+process.Timeout; {
		time.Sleep(time.Second)
		fmt.Printf("%.0f %s a second\n", float64(done.Load())/time.Since(begun).Seconds(), kind)
	}
}
