//go:build linux

package main

import (
	"cmp"
	"fmt"
	"log"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"drystone/load/internal/must"
)

const (
	// As in kube-apiserver.
	listPageKeys     = 10_000
	progressInterval = 100 * time.Millisecond
	// After this, kube-apiserver no longer waits for its cache.
	cacheWaitMax = 3 * time.Second

	updateConcurrency = 16
	// This is the most for all servers together.
	consistentReadsPerSecond = 100
)

type resource struct {
	prefix      string
	objects     int
	objectBytes int
}

func (r resource) key(object int) string { return fmt.Sprintf("%sdefault/object-%d", r.prefix, object) }

func smallResources(count, objects int) (resources []resource) {
	for number := range count {
		resources = append(resources, resource{fmt.Sprintf("/registry/kind-%d/", number), objects, 2000})
	}
	return resources
}

func fewAPIServers(t *trial) {
	large := []resource{{"/registry/pods/", scaled(5000), 12_000}, {"/registry/secrets/", scaled(60), largeBytes}}
	t.runAPIServers(3, slices.Concat(large, smallResources(58, scaled(100))), scaled(5000))
}

func manyAPIServers(t *trial) {
	t.runAPIServers(scaled(300), smallResources(5, 50), scaled(250))
}

// runAPIServers starts all servers at once. It then updates objects, while each server makes consistent reads from its caches.
func (t *trial) runAPIServers(servers int, resources []resource, updates int) {
	type object struct {
		resource
		number int
	}
	var objects []object
	for _, r := range resources {
		for number := range r.objects {
			objects = append(objects, object{r, number})
		}
	}

	writer := t.connect()
	revisions := make([]int64, len(objects))
	write := func(index int) {
		key := objects[index].key(objects[index].number)
		isUnchanged := clientv3.Compare(clientv3.ModRevision(key), "=", revisions[index])
		put := clientv3.OpPut(key, randomValue(objects[index].objectBytes))
		response := must.Get(writer.Txn(t.ctx).If(isUnchanged).Then(put).Else(clientv3.OpGet(key)).Commit())
		must.Hold(response.Succeeded, "%s has changed", key)
		revisions[index] = response.Header.Revision
	}
	t.each("objects", len(objects), updateConcurrency, write)

	clients := t.connectMany(servers * len(resources))
	caches := make([]*watchCache, len(clients))
	t.each("lists", len(caches), len(caches), func(number int) {
		caches[number] = t.startCache(clients[number], resources[number%len(resources)].prefix)
	})

	var waitsMutex sync.Mutex
	var waits []time.Duration
	stopReaders := t.repeat(servers, time.Duration(servers)*time.Second/consistentReadsPerSecond, func(server, round int) {
		wait := t.awaitCurrent(caches[server*len(resources)+round%len(resources)])
		waitsMutex.Lock()
		defer waitsMutex.Unlock()
		waits = append(waits, wait)
	})
	updated := rand.Perm(len(objects))[:min(updates, len(objects))]
	t.each("updates", len(updated), updateConcurrency, func(number int) { write(updated[number]) })
	stopReaders()
	quick := slices.DeleteFunc(slices.Clone(waits), func(wait time.Duration) bool { return wait > cacheWaitMax })
	log.Printf("  %d of %d consistent reads took at most %v", len(quick), len(waits), cacheWaitMax)

	written := map[string]map[string]int64{}
	for _, r := range resources {
		written[r.prefix] = map[string]int64{}
	}
	for index, o := range objects {
		written[o.prefix][o.key(o.number)] = revisions[index]
	}
	t.each("current caches", len(caches), len(caches), func(number int) {
		cache := caches[number]
		t.awaitCurrent(cache)
		cache.mutex.Lock()
		defer cache.mutex.Unlock()
		must.Hold(maps.Equal(cache.modRevisions, written[cache.prefix]), "a cache of %s differs from what was written", cache.prefix)
	})
}

// watchCache follows one resource on its own connection, as in kube-apiserver.
type watchCache struct {
	client *clientv3.Client
	prefix string

	mutex        sync.Mutex
	revision     int64
	modRevisions map[string]int64
}

func (t *trial) startCache(client *clientv3.Client, prefix string) *watchCache {
	c := &watchCache{client: client, prefix: prefix, modRevisions: map[string]int64{}}
	for from, hasMore := prefix, true; hasMore; {
		page := must.Get(client.Get(t.ctx, from,
			clientv3.WithRange(clientv3.GetPrefixRangeEnd(prefix)), clientv3.WithLimit(listPageKeys), clientv3.WithRev(c.revision)))
		for _, kv := range page.Kvs {
			c.modRevisions[string(kv.Key)] = kv.ModRevision
			from = string(kv.Key) + "\x00"
		}
		c.revision = cmp.Or(c.revision, page.Header.Revision)
		hasMore = page.More
	}

	responses := t.watch(client, prefix,
		clientv3.WithPrefix(), clientv3.WithRev(c.revision+1), clientv3.WithPrevKV(), clientv3.WithProgressNotify())
	t.background.Go(func() {
		// If the watch ends early, the cache never becomes current.
		for response := range responses {
			t.attempt(func() { c.apply(response) })
		}
	})
	return c
}

func (c *watchCache) apply(response clientv3.WatchResponse) {
	// A closing client also ends its watches with an error.
	if c.client.Ctx().Err() == nil {
		must.Do(response.Err())
	}

	c.mutex.Lock()
	defer c.mutex.Unlock()
	for _, event := range response.Events {
		key := string(event.Kv.Key)
		must.Hold(event.Kv.ModRevision > c.revision, "an event for %s comes after the progress beyond it", key)
		must.Hold(event.PrevKv.GetModRevision() == c.modRevisions[key], "an event for %s is missing", key)
		c.modRevisions[key] = event.Kv.ModRevision
		c.revision = event.Kv.ModRevision
	}
	if response.IsProgressNotify() {
		c.revision = max(c.revision, response.Header.Revision)
	}
}

// awaitCurrent requests progress until the cache has reached the store's revision, and returns how long that took.
func (t *trial) awaitCurrent(c *watchCache) time.Duration {
	begun := time.Now()
	current := must.Get(c.client.Get(t.ctx, c.prefix)).Header.Revision
	isCurrent := func() bool {
		c.mutex.Lock()
		defer c.mutex.Unlock()
		return c.revision >= current
	}

	for !isCurrent() {
		must.Do(c.client.RequestProgress(t.ctx))
		t.pause(progressInterval)
		t.checkRunning()
	}
	return time.Since(begun)
}
