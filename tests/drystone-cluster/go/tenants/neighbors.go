//go:build linux

package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"slices"
	"strings"
	"time"

	"drystone/load/internal/harness"
	"drystone/load/internal/must"
	"drystone/load/internal/process"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// latencies has the samples for each kind of request.
type latencies map[string][]time.Duration

// measureNeighbors compares one tenant's p99 beside each of another tenant's loads with its p99 just
// before and after that load. Both tenants use the same member, which is the worst case.
func measureNeighbors() {
	c := found("shared", 3)
	endpoint := c.Endpoints()[0]
	c.addTenant("probe", "100MiB")
	// The probe must not wait for its own limit.
	c.ctl("tenant", "update", "probe", "--max-read-rate=2GB")
	c.addTenant("loud", "500MiB")
	c.setPassword("loud")
	quiet, loud := connect("probe", endpoint), connect("loud", endpoint)
	defer quiet.Close()
	putKeys(quiet, "listed/", 500, strings.Repeat("x", 7000))
	putKeys(loud, "listed/", 375, strings.Repeat("x", 8000))
	putKeys(loud, "bulk/", *keyCount, "x")
	loud.Close()

	events := watch(quiet, "counter")
	idle := func() latencies { return sample(quiet, events, func() { time.Sleep(*phase / 2) }) }
	before := idle()
	var missed []string
	for _, load := range loads {
		log.Printf("beside %s:", load.name)
		child := startChild("load-"+load.name, "-load", load.name, "-keys", fmt.Sprint(*keyCount), endpoint)
		awaitOutput(child, loadReady)
		loaded := sample(quiet, events, func() {
			time.Sleep(*phase)
			awaitOutput(child, loadProgress)
		})
		stopChild(child)
		after := idle()

		for _, kind := range []string{"puts", "lists", "events"} {
			calm, busy := percentile(slices.Concat(before[kind], after[kind]), 99), percentile(loaded[kind], 99)
			ratio := float64(busy) / float64(calm)
			log.Printf("  p99 of %d %s: %v, idle %v, ratio %.1f", len(loaded[kind]), kind, busy, calm, ratio)
			if ratio > *slowdown {
				missed = append(missed, kind+" beside "+load.name)
			}
		}
		before = after
	}
	must.Hold(len(missed) == 0, "-slowdown-max=%v is exceeded for %s", *slowdown, strings.Join(missed, ", "))
}

// sample measures until wait returns, and fails on any error. An event is timed from the start of its put.
func sample(client *clientv3.Client, events clientv3.WatchChan, wait func()) latencies {
	samples := latencies{}
	record := func(kind string, begun time.Time) { samples[kind] = append(samples[kind], time.Since(begun)) }
	stop := repeat(probePause, func(int) {
		ctx, cancel := context.WithTimeout(context.Background(), harness.RequestTimeout)
		defer cancel()
		begun := time.Now()
		_, err := client.Put(ctx, "counter", "")
		must.Hold(err == nil, "the other tenant's put: %v", err)
		record("puts", begun)
		for len(next(events).Events) == 0 {
			must.Hold(ctx.Err() == nil, "the other tenant's event has not arrived")
		}
		record("events", begun)

		begun = time.Now()
		_, err = client.Get(ctx, "listed/", clientv3.WithPrefix())
		must.Hold(err == nil, "the other tenant's list: %v", err)
		record("lists", begun)
	})
	wait()
	stop()
	return samples
}

func awaitOutput(child *process.Process, text string) {
	process.Await(func() error {
		if !strings.Contains(string(must.Get(os.ReadFile(child.Name+".log"))), text) {
			return fmt.Errorf("%s has not printed %q", child.Name, text)
		}
		return nil
	})
}
