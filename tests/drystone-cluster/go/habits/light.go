package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// lightPause is the time between two calls of a kind.
const lightPause = 40 * time.Millisecond

// lightHabit is the name with which the program starts itself as the light client.
const lightHabit = "light"

// spawnLight runs the light client in a process of its own: in this one it would wait for the
// garbage collector and the goroutines of the habit. The returned function ends it, and takes over
// what it saw.
func (t *trial) spawnLight() (stop func()) {
	flags := os.Args[1 : len(os.Args)-flag.NArg()]
	child := exec.Command(must(os.Executable()), slices.Concat(flags, []string{lightHabit})...)
	child.Stderr = os.Stderr
	input, output := must(child.StdinPipe()), must(child.StdoutPipe())
	check(child.Start())
	must(io.ReadFull(output, make([]byte, 1)))
	return func() {
		check(input.Close())
		var light trial
		check(json.NewDecoder(output).Decode(&light))
		check(child.Wait())
		// This process counts elections itself.
		delete(light.Errors, "election")
		for kind, errors := range light.Errors {
			t.count(kind, errors)
		}
		maps.Copy(t.Figures, light.Figures)
	}
}

// runLight writes an empty line once the light client runs, and ends it when the input ends.
func runLight(t *trial) {
	stop := t.startLight(t.connect(t.leader))
	fmt.Println()
	must(io.Copy(io.Discard, os.Stdin))
	for kind, p99 := range stop() {
		t.Figures[kind] = p99.Seconds() * 1000
	}
}

// startLight has a client get a key, get a prefix of two keys, put, and watch its puts. It does not
// wait for answers, so that a slow server is not asked less often. The returned function ends it,
// and returns the p99 of each kind. A call that failed counts with the time that it took.
func (t *trial) startLight(c *client) (stop func() map[string]time.Duration) {
	prefix := fmt.Sprintf("%slight/%x/", t.prefix, rand.Uint64())
	var revision int64
	for _, key := range []string{"two/a", "two/b"} {
		insist("start the light client", func(ctx context.Context) error {
			answer, err := c.Put(ctx, prefix+key, "v")
			if err == nil {
				revision = answer.Header.Revision
			}
			return err
		})
	}

	var mu sync.Mutex
	times := map[string][]time.Duration{}
	// The puts whose event has not come, with their start.
	awaited := map[string]time.Time{}
	timed := func(kind string, call func()) {
		begun := time.Now()
		call()
		mu.Lock()
		defer mu.Unlock()
		times[kind] = append(times[kind], time.Since(begun))
	}
	events := c.Watch(t.ctx, prefix+"put", clientv3.WithRev(revision), clientv3.WithCreatedNotify())
	<-events
	go func() {
		for answer := range events {
			mu.Lock()
			for _, event := range answer.Events {
				if begun, found := awaited[string(event.Kv.Value)]; found {
					times["event"] = append(times["event"], time.Since(begun))
					delete(awaited, string(event.Kv.Value))
				}
			}
			mu.Unlock()
		}
	}()
	put := func(value string) {
		mu.Lock()
		awaited[value] = time.Now()
		mu.Unlock()
		if _, ok := t.do(c, t.timeout, clientv3.OpPut(prefix+"put", value)); !ok {
			mu.Lock()
			defer mu.Unlock()
			delete(awaited, value)
		}
	}

	running, end := context.WithCancel(t.ctx)
	var calls sync.WaitGroup
	calls.Go(func() {
		for n := 0; running.Err() == nil; n++ {
			calls.Go(func() { timed("get", func() { t.read(c, t.timeout, 1, prefix+"two/a") }) })
			calls.Go(func() {
				timed("prefix", func() { t.read(c, t.timeout, 2, prefix+"two/", clientv3.WithPrefix()) })
			})
			calls.Go(func() { timed("put", func() { put(fmt.Sprint(n)) }) })
			time.Sleep(lightPause)
		}
	})
	return func() map[string]time.Duration {
		end()
		calls.Wait()
		t.awaitEvents(func() int {
			mu.Lock()
			defer mu.Unlock()
			return len(awaited)
		})
		mu.Lock()
		defer mu.Unlock()
		for _, begun := range awaited {
			times["event"] = append(times["event"], time.Since(begun))
		}
		p99 := map[string]time.Duration{}
		for kind, all := range times {
			slices.Sort(all)
			p99[kind] = all[len(all)*99/100]
		}
		return p99
	}
}

// awaitEvents waits until no event is missing, and counts the rest once none has come for a timeout.
func (t *trial) awaitEvents(missing func() int) {
	left, since := missing(), time.Now()
	for left > 0 && time.Since(since) < t.timeout {
		time.Sleep(10 * time.Millisecond)
		if now := missing(); now < left {
			left, since = now, time.Now()
		}
	}
	t.count("missed event", left)
}
