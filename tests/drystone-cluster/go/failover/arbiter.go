//go:build linux

package main

import (
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	"drystone/load/internal/harness"
	"drystone/load/internal/load"
	"drystone/load/internal/must"
	"drystone/load/internal/process"
)

const (
	nearDelay       = time.Millisecond
	farDelay        = 50 * time.Millisecond
	slowSync        = 20 * time.Millisecond
	arbiterMemory   = 128 << 20
	arbiterRestarts = 20
	// Between two restarts, all members run for so long.
	calmTime = 3 * time.Second
	// The p99 of two clusters is compared in so many turns of calmTime.
	latencyTurns = 6
)

// compareArbiters runs two near members and a far, slow one on both servers, and prints markdown.
func compareArbiters() {
	fmt.Println("| server | p99 of writes, against three near members | time in which the arbiter leads |" +
		" failed requests | peak memory of the arbiter |\n|---|---|---|---|---|")
	for _, program := range []string{*drystone, *etcd} {
		c, arbiter := startWithArbiter(program)
		own, near := compareLatency(c, program)
		share, failed := restartMembers(c, arbiter)
		c.remove()
		fmt.Printf("| %s | %v / %v = **%.2f** | %.2f %% | %d | %d MiB |\n", filepath.Base(program), own, near,
			float64(own)/float64(near), 100*share, failed, peakOf(arbiter)>>10)
	}
	fmt.Println("\nNo write was lost or applied twice.")
}

// startWithArbiter makes one member far and slow, and puts it last.
func startWithArbiter(program string) (cluster, *harness.Member) {
	c := startCluster(program, nearDelay)
	arbiter, others := c.roles()
	id := must.Get(arbiter.AskStatus()).Header.MemberId
	arbiter.Relay.SetDelay(0, farDelay)
	for _, m := range others {
		m.Relay.SetDelay(id, farDelay)
	}
	flag := ""
	if program == *drystone {
		flag = "--leader-priority=0"
	}
	// With -D the member keeps the id of the process that is started.
	script := fmt.Sprintf("#!/bin/sh\nDRYSTONE_MEMORY_BYTES=%d exec strace -D -f --seccomp-bpf -qq -o /dev/null "+
		"-e trace=fsync,fdatasync -e inject=fsync,fdatasync:delay_exit=%d '%s' %s \"$@\"\n",
		arbiterMemory, slowSync.Microseconds(), program, flag)
	slow := must.Get(filepath.Abs(filepath.Join(c.Dir, "arbiter")))
	must.Do(os.WriteFile(slow, []byte(script), 0o755))
	arbiter.Stop(syscall.SIGTERM)
	arbiter.Start(slow)
	process.Await(c.sound)
	time.Sleep(time.Second)
	c.Members = append(others, arbiter)
	return c, arbiter
}

// compareLatency returns the medians of the p99 of writes to two near members, of c and of a cluster without an arbiter.
func compareLatency(c cluster, program string) (own, near time.Duration) {
	reference := startCluster(program, nearDelay)
	defer reference.remove()
	leader, followers := reference.roles()
	var p99s [2][]time.Duration
	for turn := range latencyTurns {
		for side, targets := range [][]*harness.Member{c.Members[:2], {leader, followers[0]}} {
			l := startLoadAt(fmt.Sprint("latency", turn, "/"), targets, writesPerSecond)
			time.Sleep(calmTime)
			l.Stop()
			must.Do(verify(l))
			var times []time.Duration
			for _, w := range l.Writes() {
				times = append(times, w.Answered.Sub(w.Sent))
			}
			slices.Sort(times)
			p99s[side] = append(p99s[side], times[len(times)*99/100])
		}
	}
	median := func(times []time.Duration) time.Duration {
		return time.Duration(medianMillis(times) * float64(time.Millisecond)).Round(10 * time.Microsecond)
	}
	return median(p99s[0]), median(p99s[1])
}

// restartMembers stops or kills members, under load on the others. Another member always runs, so it could lead.
func restartMembers(c cluster, arbiter *harness.Member) (share float64, failed int) {
	random := rand.New(rand.NewPCG(*seed, 0))
	stopSampling := sampleLeadership(arbiter)
	var loads []*load.Steady
	for n := range arbiterRestarts {
		at := random.IntN(len(c.Members))
		m, signal := c.Members[at], []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL}[n%2]
		l := startLoadAt(fmt.Sprint("restart", n, "/"), slices.Delete(slices.Clone(c.Members), at, at+1), writesPerSecond)
		time.Sleep(calmTime)
		restart(m, signal)
		process.Await(c.sound)
		time.Sleep(time.Second)
		l.Stop()
		log.Printf("%s, %v of %s: %v", filepath.Base(m.Program), signal, m, failures(l.Result()))
		failed += l.Result().Failed()
		loads = append(loads, l)
	}
	share = stopSampling()
	for _, l := range loads {
		process.Await(func() error { return verify(l) })
	}
	return share, failed
}

// sampleLeadership asks a member every 20 ms. It returns what ends that, and tells the share of the time in which it led.
func sampleLeadership(m *harness.Member) (stop func() float64) {
	const period = 20 * time.Millisecond
	var mutex sync.Mutex
	var led time.Duration
	begun, schedule := time.Now(), load.NewSchedule()
	m.Client()
	schedule.Every(period, func(int) {
		asked := time.Now()
		// An answer that has waited for a restart says nothing of the time of the question.
		status, err := m.AskStatus()
		if err == nil && status.Leader == status.Header.MemberId && time.Since(asked) < time.Second {
			mutex.Lock()
			defer mutex.Unlock()
			led += period
		}
	})
	return func() float64 {
		elapsed := time.Since(begun)
		schedule.Stop()
		return led.Seconds() / elapsed.Seconds()
	}
}

// peakOf returns the most KiB that a member had in any of its starts. They must have ended.
func peakOf(m *harness.Member) (kib int) {
	for _, p := range process.All() {
		if slices.Contains(m.LogPaths, p.Name+".log") {
			kib = max(kib, p.PeakKiB)
		}
	}
	return kib
}
