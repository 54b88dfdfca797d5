//go:build linux

package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"drystone/load/internal/harness"
	"drystone/load/internal/must"
	"drystone/load/internal/process"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// watchesPerTenant is about what an API server has, each on a connection of its own.
const watchesPerTenant = 70

func resource(n int) string { return fmt.Sprintf("/registry/kind%d/", n) }

func watch(client *clientv3.Client, prefix string) clientv3.WatchChan {
	events := client.Watch(context.Background(), prefix,
		clientv3.WithPrefix(), clientv3.WithPrevKV(), clientv3.WithProgressNotify(), clientv3.WithCreatedNotify())
	must.Hold(next(events).Created, "no watcher of %s", prefix)
	return events
}

func next(events clientv3.WatchChan) clientv3.WatchResponse {
	select {
	case response, isOpen := <-events:
		must.Hold(isOpen && response.Err() == nil, "a watch has ended: %v", response.Err())
		return response
	case <-time.After(process.Timeout):
		panic("a watch is silent")
	}
}

func anonymousMB(m *harness.Member) float64 {
	status := must.Get(os.ReadFile(fmt.Sprintf("/proc/%d/status", m.Process.Cmd.Process.Pid)))
	_, rest, _ := strings.Cut(string(status), "RssAnon:")
	var kiB float64
	must.Get(fmt.Sscan(rest, &kiB))
	return kiB * 1024 / 1e6
}

// measureMemory gives each watch a connection of its own, on one member.
func measureMemory() {
	const tenants = 50
	c := found("memory", 1)
	defer c.Stop()
	before := anonymousMB(c.Members[0])
	for tenant := range tenants {
		name := fmt.Sprint("memory", tenant)
		c.addTenant(name, "1MiB")
		for n := range watchesPerTenant {
			client := connect(name, c.Endpoints()...)
			defer client.Close()
			must.Get(client.Get(context.Background(), resource(n), clientv3.WithPrefix()))
			watch(client, resource(n))
		}
	}
	time.Sleep(*phase)
	log.Printf("an idle tenant with %d TLS connections takes %.2f MB of anonymous memory",
		watchesPerTenant, (anonymousMB(c.Members[0])-before)/tenants)
}

type idleTenant struct {
	name    string
	client  *clientv3.Client
	watches []clientv3.WatchChan
}

type idleTenants []idleTenant

// addIdleTenants gives each tenant one connection. A probe must not notice it.
func addIdleTenants(c cluster) (idle idleTenants) {
	c.addTenant("early", "100MiB")
	early := startProbe("early", c.Endpoints())
	begun := time.Now()
	for n := range *idleCount {
		tenant := idleTenant{name: fmt.Sprint("idle", n)}
		c.addTenant(tenant.name, "1MiB")
		tenant.client = connect(tenant.name, c.Endpoints()[n%len(c.Members)])
		for kind := range watchesPerTenant {
			events := watch(tenant.client, resource(kind))
			tenant.watches = append(tenant.watches, events)
		}
		idle = append(idle, tenant)
	}
	early.stop("while tenants are added")
	log.Printf("%d tenants with %d watches each, added in %v; the members have %.0f, %.0f and %.0f MB",
		len(idle), watchesPerTenant, time.Since(begun).Round(time.Second),
		anonymousMB(c.Members[0]), anonymousMB(c.Members[1]), anonymousMB(c.Members[2]))
	return idle
}

// check writes the same key as each tenant. That must be the first event of its watch.
func (idle idleTenants) check() {
	for n, tenant := range idle {
		key := resource(n%watchesPerTenant) + "object"
		must.Get(tenant.client.Put(context.Background(), key, tenant.name))
		var events []*clientv3.Event
		for len(events) == 0 {
			events = next(tenant.watches[n%watchesPerTenant]).Events
		}
		pair := events[0].Kv
		must.Hold(string(pair.Key) == key && string(pair.Value) == tenant.name && pair.Version == 1,
			"%s got %v", tenant.name, pair)
	}
	log.Printf("each of the %d idle tenants got its own event, and no other", len(idle))
}
