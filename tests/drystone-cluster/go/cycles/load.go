//go:build linux

package main

import (
	"context"
	"encoding/binary"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"drystone/load/internal/harness"
	"drystone/load/internal/must"
	"drystone/load/internal/podgen"
	"drystone/load/internal/process"
)

const (
	writers    = 64
	apiServers = 3
	// Each value ends with the time at which it was sent.
	stampBytes = 8
)

var background = context.Background()

// load replaces the oldest pods by those of new workloads, as rolling updates do.
type load struct {
	cluster *harness.Cluster
	pods    podgen.Generator
	clients []*clientv3.Client
	// oldest is the number of the oldest live pod, and revisions has the live pods' mod revisions.
	oldest    int
	revisions sync.Map
	// These count from the end of the fill.
	writes, events atomic.Int64
	mutex          sync.Mutex
	delays         []float64
}

func newLoad(cluster *harness.Cluster, pods podgen.Generator) *load {
	return &load{cluster: cluster, pods: pods, clients: []*clientv3.Client{cluster.Connect()}}
}

func (l *load) close() {
	for _, client := range l.clients {
		client.Close()
	}
}

func inParallel(count int, work func(int)) {
	var next atomic.Int64
	var group sync.WaitGroup
	for range writers {
		group.Go(func() {
			for n := int(next.Add(1)); n <= count; n = int(next.Add(1)) {
				work(n - 1)
			}
		})
	}
	group.Wait()
}

func (l *load) fill() {
	inParallel(*podCount, func(pod int) { l.put(pod, podgen.Ready) })
	l.writes.Store(0)
}

func (l *load) runCycle() {
	began := time.Now()
	var turns atomic.Int64
	awaitTurn := func() {
		time.Sleep(time.Until(began.Add(time.Duration(turns.Add(1)) * time.Second / time.Duration(*rate))))
	}

	count := min(*podCount, 1+int(cycle.Seconds())**rate/podgen.WritesPerPod)
	inParallel(count, func(n int) {
		old := l.oldest + n
		for stage := range podgen.Terminating {
			awaitTurn()
			l.put(old+*podCount, stage)
		}
		awaitTurn()
		l.put(old, podgen.Terminating)
		awaitTurn()
		l.swap(old, clientv3.OpDelete(podgen.Key(old)))
		l.revisions.Delete(old)
	})
	l.oldest += count

	process.Await(func() error {
		return must.Attempt(func() {
			must.Hold(l.events.Load() == l.writes.Load()*int64(len(l.clients)-1), "events are missing")
		})
	})
}

func (l *load) put(pod int, s podgen.Stage) {
	value := binary.BigEndian.AppendUint64(l.pods.Value(pod, s), uint64(time.Now().UnixNano()))
	l.swap(pod, clientv3.OpPut(podgen.Key(pod), string(value)))
}

// swap sends the transaction with which kube-apiserver changes an object.
func (l *load) swap(pod int, change clientv3.Op) {
	key := podgen.Key(pod)
	revision, _ := l.revisions.LoadOrStore(pod, int64(0))
	isUnchanged := clientv3.Compare(clientv3.ModRevision(key), "=", revision)
	response := must.Get(l.clients[0].Txn(background).If(isUnchanged).Then(change).Else(clientv3.OpGet(key)).Commit())
	must.Hold(response.Succeeded, "%s has changed", key)
	l.revisions.Store(pod, response.Header.Revision)
	l.writes.Add(1)
}

func (l *load) startWatchers() {
	for range apiServers {
		client := l.cluster.Connect()
		l.clients = append(l.clients, client)
		responses := client.Watch(background, podgen.Prefix, clientv3.WithPrefix(), clientv3.WithPrevKV(), clientv3.WithCreatedNotify())
		<-responses
		go func() {
			for response := range responses {
				for _, event := range response.Events {
					l.receive(event)
				}
			}
		}()
	}
}

func (l *load) receive(event *clientv3.Event) {
	must.Hold(event.IsCreate() || event.PrevKv != nil, "an event of %s has no previous value", event.Kv.Key)
	l.mutex.Lock()
	defer l.mutex.Unlock()
	if value := event.Kv.Value; len(value) > 0 {
		sent := time.Unix(0, int64(binary.BigEndian.Uint64(value[len(value)-stampBytes:])))
		l.delays = append(l.delays, time.Since(sent).Seconds()*1e3)
	}
	l.events.Add(1)
}

// eventDelay returns a percentile in milliseconds.
func (l *load) eventDelay(percent int) float64 {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	return percentile(l.delays, percent)
}

func (l *load) revision() int64 {
	return must.Get(l.clients[0].Get(background, "any")).Header.Revision
}

func (l *load) compact(revision int64) {
	must.Get(l.clients[0].Compact(background, revision, clientv3.WithCompactPhysical()))
}

func (l *load) list() {
	listed := 0
	for chunk := range must.Get(l.clients[0].GetStream(background, podgen.Prefix, clientv3.WithPrefix())) {
		must.Do(chunk.Err())
		listed += len(chunk.Kvs)
	}
	must.Hold(listed == *podCount, "the list has %d of %d pods", listed, *podCount)
}
