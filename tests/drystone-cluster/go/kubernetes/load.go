//go:build linux

package main

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	mathrand "math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"drystone/load/internal/ledger"
	"drystone/load/internal/load"
	"drystone/load/internal/must"
)

const (
	eventTTL        = time.Minute
	leaseTTLSeconds = 10
	leaseCount      = 20
	deploymentCount = 5
	endKey          = "/end"
)

// paths has the resources that are written and watched through the API server.
var paths = map[string]string{
	"configmaps":  "configmaps",
	"events":      "events",
	"deployments": "/apis/apps/v1/namespaces/default/deployments",
}

func keyOf(resource, name string) string { return "/registry/" + resource + "/default/" + name }

type object struct {
	Metadata struct {
		Name            string
		ResourceVersion int64 `json:",string"`
	}
	Code    int // of a watch's error
	Message string
}

// A write was acknowledged by the API server. A deletion has no revision.
type write struct {
	ledger.Change
	sent, done time.Time
}

// An event came from the store's watch.
type event struct {
	ledger.Event
	seen time.Time
}

type failure struct {
	text string
	at   time.Time
}

// apiLoad writes through the API server, and watches both it and the store.
type apiLoad struct {
	store        *clientv3.Client
	base         int64 // the revision before the load
	began, ended time.Time
	schedule     *load.Schedule
	ledger       *ledger.Ledger

	mutex    sync.Mutex
	writes   []write
	failures []failure
	history  []event
	watched  map[string][]ledger.Change // through the API server, by resource
}

// fill writes random values and returns their checksums. It also writes more entries than etcd's log
// keeps by default, so that a learner needs a snapshot.
func fill(store *clientv3.Client, bytes int) map[string]uint32 {
	const batch, writers, entries = 40, 4, 12_000
	ctx, cancel := limited()
	defer cancel()
	var group sync.WaitGroup
	commit := func(slots chan struct{}, puts ...clientv3.Op) {
		slots <- struct{}{}
		group.Go(func() {
			for ctx.Err() == nil {
				if _, err := store.Txn(ctx).Then(puts...).Commit(); err == nil {
					break
				}
				time.Sleep(time.Second)
			}
			<-slots
		})
	}
	checksums := map[string]uint32{}
	for slots := make(chan struct{}, writers); bytes > 0; {
		var puts []clientv3.Op
		for range batch {
			key, value := fmt.Sprintf("/fill/%08d", len(checksums)), make([]byte, 4<<10+mathrand.N(28<<10))
			rand.Read(value)
			checksums[key] = ledger.Checksum(value)
			puts = append(puts, clientv3.OpPut(key, string(value)))
			bytes -= len(value)
		}
		commit(slots, puts...)
	}
	slots := make(chan struct{}, 100)
	for range entries {
		commit(slots, clientv3.OpPut("/entry", ""))
	}
	group.Wait()
	must.Do(ctx.Err())
	return checksums
}

// startLoad makes 61 writes a second, besides those of the controllers.
func startLoad(store *clientv3.Client) *apiLoad {
	ctx, cancel := limited()
	defer cancel()
	l := &apiLoad{store: store, schedule: load.NewSchedule(), ledger: ledger.New(nil), watched: map[string][]ledger.Change{}}
	l.base = must.Get(store.Get(ctx, endKey)).Header.Revision
	l.ledger.BeginWatch(ledger.WholeStore, l.base)
	watcher := load.Watcher{Client: store, Ledger: l.ledger, Deliver: l.record}
	go l.resume("watch of the store", func() error { return watcher.Watch(store.Ctx()) })
	for resource := range paths {
		last := l.base
		go l.resume("watch of "+resource, func() error { return l.watchAPI(resource, &last) })
	}
	for n := range leaseCount {
		lease := must.Get(store.Grant(ctx, leaseTTLSeconds)).ID
		must.Get(store.Put(ctx, fmt.Sprint("/leased/", n), "", clientv3.WithLease(lease)))
		must.Get(store.KeepAlive(store.Ctx(), lease)) // the client drops responses that are not read
	}
	for n := range deploymentCount {
		must.Do(api.Call("POST", paths["deployments"], fmt.Sprintf(`{"metadata":{"name":"d%d"},"spec":{
			"selector":{"matchLabels":{"app":"d%[1]d"}},"template":{"metadata":{"labels":{"app":"d%[1]d"}},
			"spec":{"containers":[{"name":"c","image":"none"}]}}}}`, n), nil))
	}
	l.began = time.Now()
	l.schedule.Every(time.Second/16, func(n int) {
		name := fmt.Sprint("c", n)
		body := func() string {
			return fmt.Sprintf(`{"metadata":{"name":%q},"data":{"v":%q}}`, name, strings.Repeat(rand.Text(), 40))
		}
		if l.write("POST", "configmaps", name, body()) && l.write("PUT", "configmaps", name, body()) && n%4 > 0 {
			l.write("DELETE", "configmaps", name, "")
		}
	})
	l.schedule.Every(time.Second/16, func(n int) {
		name := fmt.Sprint("e", n)
		l.write("POST", "events", name,
			fmt.Sprintf(`{"metadata":{"name":%q},"involvedObject":{"namespace":"default"}}`, name))
	})
	l.schedule.Every(time.Second, func(n int) {
		// With the label, every patch is a write to the store.
		l.write("PATCH", "deployments", fmt.Sprint("d", n%deploymentCount),
			fmt.Sprintf(`{"metadata":{"labels":{"n":"%d"}},"spec":{"replicas":%d}}`, n, 1+n%2*2))
	})
	return l
}

func (l *apiLoad) stop() {
	l.ended = time.Now()
	l.schedule.Stop()
}

func (l *apiLoad) write(method, resource, name, body string) bool {
	path, sent := paths[resource], time.Now()
	if method != "POST" {
		path += "/" + name
	}
	var answer object
	if err := api.Call(method, path, body, &answer); err != nil {
		l.fail("write", err)
		return false
	}
	l.mutex.Lock()
	defer l.mutex.Unlock()
	made := ledger.Change{Key: keyOf(resource, name), Revision: answer.Metadata.ResourceVersion, IsDelete: method == "DELETE"}
	if !made.IsDelete {
		l.ledger.AwaitEvent(made)
	}
	l.writes = append(l.writes, write{made, sent, time.Now()})
	return true
}

func (l *apiLoad) fail(what string, err error) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	l.failures = append(l.failures, failure{fmt.Sprint(what, ": ", err), time.Now()})
}

// resume repeats a watch from its last revision, until that is compacted or the client is closed.
func (l *apiLoad) resume(what string, watch func() error) {
	for ; l.store.Ctx().Err() == nil; time.Sleep(100 * time.Millisecond) {
		err := watch()
		if err != nil {
			l.fail(what, err)
		}
		if errors.Is(err, rpctypes.ErrCompacted) {
			return
		}
	}
}

func (l *apiLoad) record(events []ledger.Event) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	for _, e := range events {
		l.history = append(l.history, event{e, time.Now()})
	}
}

func (l *apiLoad) watchAPI(resource string, last *int64) error {
	body, err := api.Watch(paths[resource], *last)
	if err != nil {
		return err
	}
	defer body.Close()
	for decoder := json.NewDecoder(body); ; {
		var e struct {
			Type   string
			Object object
		}
		switch err := decoder.Decode(&e); {
		case err == io.EOF:
			return nil
		case err != nil:
			return err
		case e.Object.Code == http.StatusGone:
			return fmt.Errorf("%s: %w", e.Object.Message, rpctypes.ErrCompacted)
		case e.Type == "ERROR":
			return errors.New(e.Object.Message)
		}
		*last = e.Object.Metadata.ResourceVersion
		l.mutex.Lock()
		made := ledger.Change{Key: keyOf(resource, e.Object.Metadata.Name), Revision: *last, IsDelete: e.Type == "DELETED"}
		l.watched[resource] = append(l.watched[resource], made)
		l.mutex.Unlock()
	}
}
