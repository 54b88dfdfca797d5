//go:build linux

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"drystone/load/internal/harness"
	"drystone/load/internal/kube"
	"drystone/load/internal/must"
	"drystone/load/internal/process"
)

type configMap struct {
	Metadata struct{ Name, ResourceVersion string }
	Data     map[string]string
}

type apiServer struct {
	kube.Server
	tenant string
}

func startAPIServer(c cluster, n int, endpoints ...string) apiServer {
	s := apiServer{kube.Server{Port: 31210 + n}, fmt.Sprint("kube", n)}
	c.addTenant(s.tenant, "20MiB")
	flags := append(must.Get(s.Prepare()), "--etcd-servers="+strings.Join(endpoints, ","),
		"--etcd-cafile=ca.crt", "--etcd-certfile="+s.tenant+".crt", "--etcd-keyfile="+s.tenant+".key",
		"--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none", "--service-cluster-ip-range=10.0.0.0/24")
	if *compaction > 0 {
		flags = append(flags, "--etcd-compaction-interval="+compaction.String())
	}
	process.Start(s.tenant, "kube-apiserver", flags...)
	process.Await(func() error { return s.Call("GET", "/readyz", "", nil) })
	process.Await(func() error { return s.create("counter", "") })
	return s
}

func (s apiServer) create(name, value string) error {
	return s.Call("POST", "configmaps", fmt.Sprintf(`{"metadata":{"name":%q},"data":{"n":%q}}`, name, value), nil)
}

func (s apiServer) count(value string) (version int64, err error) {
	var object configMap
	if err := s.Call("PATCH", "configmaps/counter", fmt.Sprintf(`{"data":{"n":%q}}`, value), &object); err != nil {
		return 0, err
	}
	return strconv.ParseInt(object.Metadata.ResourceVersion, 10, 64)
}

// awaitCached waits until the server's cache has exactly these config maps.
func (s apiServer) awaitCached(wanted ...string) {
	process.Await(func() error {
		names := slices.Sorted(maps.Keys(s.listVersions("configmaps?resourceVersion=0")))
		if !slices.Equal(names, wanted) {
			return fmt.Errorf("%s has %v, and not %v", s.tenant, names, wanted)
		}
		return nil
	})
}

// countUntil fails at any error, and at any gap in one watch.
func (s apiServer) countUntil(stopping *atomic.Bool) (updates int) {
	stream := must.Get(s.Watch("configmaps", must.Get(s.count(time.Now().String()))))
	defer stream.Close()
	events := json.NewDecoder(stream)
	for ; !stopping.Load(); updates++ {
		must.Get(s.count(fmt.Sprint(updates)))
		var event struct{ Object configMap }
		must.Do(events.Decode(&event))
		must.Hold(event.Object.Data["n"] == fmt.Sprint(updates), "%s: update %d is %v", s.tenant, updates, event)
		time.Sleep(50 * time.Millisecond)
	}
	return updates
}

func whileOthersCount(what string, work func(), others ...apiServer) {
	var stopping atomic.Bool
	var updates atomic.Int64
	ended := make(chan error)
	for _, s := range others {
		go func() { ended <- must.Attempt(func() { updates.Add(int64(s.countUntil(&stopping))) }) }()
	}
	time.Sleep(time.Second)
	work()
	time.Sleep(time.Second)
	stopping.Store(true)
	for range others {
		must.Do(<-ended)
	}
	log.Printf("%s; the other API servers had no error and no gap in %d updates", what, updates.Load())
}

func runKubernetes(shared cluster) {
	service := startForwarder(shared.Endpoints()[0])
	full := startAPIServer(shared, 1, shared.Endpoints()...)
	restored := startAPIServer(shared, 2, shared.Endpoints()...)
	moved := startAPIServer(shared, 3, "https://"+service.address)
	whileOthersCount("one filled its quota, deleted and wrote again", func() { fill(full) }, restored, moved)
	full.awaitCached("again", "counter")
	whileOthersCount("one was restored", func() { restore(shared, restored) }, full, moved)
	whileOthersCount("one moved to another cluster, and on to etcd", func() { move(shared, moved, service) }, full, restored)
	if *compaction > 0 {
		client := connect(full.tenant, shared.Endpoints()...)
		defer client.Close()
		mark := must.Get(client.Get(context.Background(), "compact_rev_key"))
		must.Hold(mark.Count == 1 && mark.Kvs[0].Version > 1, "the API server has not compacted: %v", mark.Kvs)
	}
}

func restore(c cluster, s apiServer) {
	must.Do(s.create("old", ""))
	time.Sleep(1500 * time.Millisecond)
	then := time.Now()
	time.Sleep(1500 * time.Millisecond)
	must.Do(s.Call("DELETE", "configmaps/old", "", nil))
	must.Do(s.create("new", ""))
	before := must.Get(s.count("before"))
	c.ctl("tenant", "restore", s.tenant, "--to", then.Format(time.RFC3339Nano), "--yes")
	s.awaitCached("counter", "old")
	s.awaitLaterVersion(before)
}

func (s apiServer) awaitLaterVersion(before int64) (version int64) {
	process.Await(func() (err error) {
		version, err = s.count(time.Now().String())
		return err
	})
	must.Hold(version > before, "the resource version went from %d to %d", before, version)
	return version
}

// move never restarts the API server.
func move(from cluster, s apiServer, service *forwarder) {
	must.Do(s.create("first", ""))
	version := must.Get(s.count("shared"))
	second := found("second", 1)
	from.ctl("tenant", "move", s.tenant, "--to", second.Endpoints()[0], "--yes")
	service.point(second.Endpoints()[0])
	version = s.awaitLaterVersion(version)
	must.Do(s.create("second", ""))
	s.awaitCached("counter", "first", "second")
	from.ctl("tenant", "remove", s.tenant, "--yes")
	from.ctl("tenant", "purge", s.tenant, "--yes")

	second.ctl("tenant", "freeze", s.tenant)
	second.ctl("tenant", "export", s.tenant, "second.db")
	own := harness.New(harness.Options{Dir: "etcd", LogDir: ".", Flags: serverFlags, IsSecure: true})
	etcd := own.NewMember()
	own.Join(etcd)
	must.Get(process.Output("etcdutl", "snapshot", "restore", "second.db", "--data-dir", etcd.Dir,
		"--name", etcd.Name, "--initial-cluster", etcd.Name+"="+etcd.PeerURL,
		"--initial-advertise-peer-urls", etcd.PeerURL, "--bump-revision=1000000000", "--mark-compacted"))
	etcd.Start("etcd")
	service.point(etcd.ClientURL)
	// Unlike a move, an export leaves the clients connected.
	second.Stop()
	s.awaitLaterVersion(version)
	must.Do(s.create("third", ""))
	s.awaitCached("counter", "first", "second", "third")
}
