//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"drystone/load/internal/harness"
	"drystone/load/internal/must"
	"drystone/load/internal/process"
)

const progressPause = 5 * time.Second

// errPassed ends a trial in which nothing has failed.
var errPassed = errors.New("passed")

// trial is one run of a scenario.
type trial struct {
	scenario
	// ctx ends with the first failure as its cause. All requests and waits use it.
	ctx context.Context
	end context.CancelCauseFunc

	cluster *harness.Cluster
	members []member
	// endpoint is the URL of the first member, or of the proxy in front of it.
	endpoint     string
	proxyProcess *process.Process
	// token is loadUser's. The Go client would send a password again for each stream, and hashing it would dominate the loads.
	token string

	clientsMutex sync.Mutex
	clients      map[*clientv3.Client]bool
	retries      retries

	background sync.WaitGroup
	result     result
}

// result has the peaks of the member that used the most.
type result struct {
	name           string
	duration       time.Duration
	anonymousBytes int
	residentBytes  int
	oomKills       int
	retries        int
	slowestRound   time.Duration
	err            error
}

const tableHeader = "| Scenario | Time | Peak anonymous memory | Peak RSS | OOM kills | Retries | Ordinary client's slowest round | Result |\n" +
	"|---|---|---|---|---|---|---|---|"

func (r result) String() string {
	verdict := "passed"
	if r.err != nil {
		verdict = fmt.Sprint("FAILED: ", r.err)
	}
	return fmt.Sprintf("| %s | %.0f s | %d MiB | %d MiB | %d | %d | %.1f s | %s |", r.name, r.duration.Seconds(),
		r.anonymousBytes>>20, r.residentBytes>>20, r.oomKills, r.retries, r.slowestRound.Seconds(), verdict)
}

func runTrial(ctx context.Context, s scenario) result {
	ctx, cancel := context.WithTimeout(ctx, process.Timeout+*churnTime)
	defer cancel()
	dir := must.Get(os.MkdirTemp("", "drystone-memory-"))
	t := &trial{scenario: s, cluster: harness.New(harness.Options{Dir: dir, IsSecure: !s.isPlain}), clients: map[*clientv3.Client]bool{}}
	t.ctx, t.end = context.WithCancelCause(ctx)

	begun := time.Now()
	t.attempt(t.runSteps)
	t.end(errPassed)
	t.closeClients()
	t.background.Wait()
	t.stopMembers()

	t.result.name = s.name
	t.result.duration = time.Since(begun)
	t.result.retries = t.retries.log()
	if cause := context.Cause(t.ctx); cause != errPassed {
		t.result.err = cause
	} else if t.result.retries > 0 && !s.allowsRetries {
		t.result.err = errors.New("clients had to retry")
	}

	log.Print("  ", t.result)
	if t.result.err == nil {
		must.Do(os.RemoveAll(dir))
	} else {
		log.Print("  the logs are in ", dir)
	}
	return t.result
}

func (t *trial) runSteps() {
	t.startMembers()
	t.background.Go(func() { t.attempt(t.sampleMembers) })
	t.endpoint = t.members[0].ClientURL
	if t.proxy != nil {
		t.endpoint = t.proxy(t)
	}

	t.token = must.Get(t.connectTo(t.endpoint, clientv3.Config{}).Authenticate(t.ctx, loadUser, password)).Token

	stopOrdinary := t.startOrdinaryClient()
	t.run(t)
	stopOrdinary()

	t.closeClients()
	if t.proxyProcess != nil {
		t.proxyProcess.Kill()
	}
	t.awaitNoCharges()
}

// attempt ends the trial if the work fails.
func (t *trial) attempt(work func()) {
	if err := must.Attempt(work); err != nil {
		t.end(err)
	}
}

// checkRunning stops the caller if the trial has failed elsewhere.
func (t *trial) checkRunning() { must.Do(context.Cause(t.ctx)) }

// pause returns false if the trial has ended.
func (t *trial) pause(duration time.Duration) bool {
	select {
	case <-t.ctx.Done():
		return false
	case <-time.After(duration):
		return true
	}
}

// await repeats try until it succeeds.
func (t *trial) await(try func() error) {
	process.Await(func() error {
		t.checkRunning()
		return try()
	})
}

// repeat lets workers do one round after another in the background, at least one each. stop waits for their current rounds.
func (t *trial) repeat(workers int, pause time.Duration, work func(worker, round int)) (stop func()) {
	var isStopping atomic.Bool
	var running sync.WaitGroup
	for worker := range workers {
		running.Go(func() {
			for round := 0; round == 0 || !isStopping.Load() && t.pause(pause); round++ {
				t.attempt(func() { work(worker, round) })
			}
		})
	}
	t.background.Go(running.Wait)

	return func() {
		isStopping.Store(true)
		running.Wait()
		t.checkRunning()
	}
}

// each does a step for the numbers below count, so many at a time, and shows the progress.
func (t *trial) each(what string, count, concurrency int, step func(number int)) {
	var next, done atomic.Int64
	begun := time.Now()
	report := func() {
		log.Printf("  %s: %d of %d after %.1f s", what, done.Load(), count, time.Since(begun).Seconds())
	}

	var workers sync.WaitGroup
	for range min(count, concurrency) {
		workers.Go(func() {
			for number := int(next.Add(1) - 1); number < count && t.ctx.Err() == nil; number = int(next.Add(1) - 1) {
				if err := must.Attempt(func() { step(number) }); err != nil {
					t.end(fmt.Errorf("%s: %w", what, err))
					return
				}
				done.Add(1)
			}
		})
	}
	finished := make(chan struct{})
	go func() {
		workers.Wait()
		close(finished)
	}()

	for {
		select {
		case <-time.After(progressPause):
			report()
		case <-finished:
			report()
			t.checkRunning()
			return
		}
	}
}
