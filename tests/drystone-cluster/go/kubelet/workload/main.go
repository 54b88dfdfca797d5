// Workload runs in a pod. Each of its clients keeps a lease alive and writes new keys, with the
// default settings of etcd's client. A GET on port 8080 reports what they have lost so far.
//
//	workload ENDPOINT
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"net/http"
	"os"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"drystone/load/internal/must"
)

const (
	clientCount    = 6
	leaseSeconds   = 15
	writeInterval  = time.Second
	requestTimeout = 3 * time.Second
)

type report struct {
	Leases, LostLeases, Writes, FailedWrites, LostWrites int
	LongestPause                                         time.Duration
}

type client struct {
	etcd   *clientv3.Client
	prefix string

	mutex        sync.Mutex
	acknowledged []string
	failed       int
	lastWrite    time.Time
	longestPause time.Duration
	hasLostLease bool
}

func main() {
	log.SetFlags(log.Lmicroseconds)
	var clients []*client
	for n := range clientCount {
		clients = append(clients, start(os.Args[1], fmt.Sprint(n, "/")))
		time.Sleep(writeInterval / clientCount)
	}

	log.Fatal(http.ListenAndServe(":8080", http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		var total report
		for _, c := range clients {
			c.addTo(&total)
		}
		must.Do(json.NewEncoder(w).Encode(total))
	})))
}

func start(endpoint, prefix string) *client {
	ctx := context.Background()
	etcd := must.Get(clientv3.New(clientv3.Config{Endpoints: []string{endpoint}, Logger: zap.NewNop()}))
	lease := must.Get(etcd.Grant(ctx, leaseSeconds)).ID
	must.Get(etcd.Put(ctx, prefix+"lease", "", clientv3.WithLease(lease)))

	c := &client{etcd: etcd, prefix: prefix, lastWrite: time.Now()}
	go c.keepAlive(lease)
	go c.write()
	return c
}

func (c *client) keepAlive(lease clientv3.LeaseID) {
	for range must.Get(c.etcd.KeepAlive(context.Background(), lease)) {
	}
	log.Print(c.prefix, "lease: lost")

	c.mutex.Lock()
	defer c.mutex.Unlock()
	c.hasLostLease = true
}

func (c *client) write() {
	for now := range time.Tick(writeInterval) {
		key := fmt.Sprint(c.prefix, now.UnixMilli())
		ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
		_, err := c.etcd.Put(ctx, key, "")
		cancel()

		c.mutex.Lock()
		c.longestPause = max(c.longestPause, time.Since(c.lastWrite))
		if err == nil {
			c.acknowledged = append(c.acknowledged, key)
			c.lastWrite = time.Now()
		} else {
			c.failed++
			log.Print(key, ": ", err)
		}
		c.mutex.Unlock()
	}
}

func (c *client) addTo(total *report) {
	// Only writes that were acknowledged before the read must be in it.
	c.mutex.Lock()
	acknowledged := c.acknowledged
	hasLostLease := c.hasLostLease
	total.FailedWrites += c.failed
	total.LongestPause = max(total.LongestPause, c.longestPause.Round(time.Millisecond))
	c.mutex.Unlock()

	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	stored := map[string]bool{}
	for _, kv := range must.Get(c.etcd.Get(ctx, c.prefix, clientv3.WithPrefix())).Kvs {
		stored[string(kv.Key)] = true
	}

	total.Leases++
	if hasLostLease || !stored[c.prefix+"lease"] {
		total.LostLeases++
	}
	total.Writes += len(acknowledged)
	for _, key := range acknowledged {
		if !stored[key] {
			total.LostWrites++
		}
	}
}
