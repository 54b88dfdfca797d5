//go:build linux

package main

import (
	"fmt"
	"log"
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
	"time"

	"drystone/load/internal/harness"
	"drystone/load/internal/must"
	"drystone/load/internal/process"
)

const (
	// faultRounds follow round 0, which has no fault and measures how long each command takes.
	faultRounds = 5
	// ballastKeys give a restore or a move several steps at which it can be interrupted.
	ballastKeys = 2000
	// rerunsMax allows for a leader election during a rerun.
	rerunsMax = 3
)

// lifecycle restores a tenant and moves it between two clusters, while it kills commands and members.
type lifecycle struct {
	tenant     string
	home, away cluster
	durations  map[string]time.Duration
	// ballast is the value that all ballast keys must have.
	ballast string
}

// newLifecycle starts the clusters. The caller adds the tenant to the home cluster.
func newLifecycle(tenant string) *lifecycle {
	return &lifecycle{
		tenant: tenant, durations: map[string]time.Duration{},
		home: found("east", 3, "--bcrypt-cost=4"), away: found("west", 3, "--bcrypt-cost=4"),
	}
}

// restore calls change, and then restores the tenant to the revision before it.
func (l *lifecycle) restore(round int, change func()) {
	client := connect(l.tenant, l.home.Endpoints()...)
	defer client.Close()
	l.ballast = fmt.Sprintf("%0300d", round)
	revision := putKeys(client, "ballast/", ballastKeys, l.ballast)
	change()
	putKeys(client, "ballast/", ballastKeys+100, "changed")

	l.run(round, "restore", fmt.Sprint(revision), l.home.Members)
	checkKeys(l.home, l.tenant, "ballast/", ballastKeys, l.ballast)
}

// move moves the tenant to the other cluster, and points the forwarders there. It must follow a restore.
func (l *lifecycle) move(round int, forwarders ...*forwarder) {
	l.run(round, "move", strings.Join(l.away.Endpoints(), ","), slices.Concat(l.home.Members, l.away.Members))
	l.home, l.away = l.away, l.home
	for _, f := range forwarders {
		f.point(l.home.Endpoints()...)
	}
	checkKeys(l.home, l.tenant, "ballast/", ballastKeys, l.ballast)
}

// run runs a tenant command to completion. Odd rounds kill the command, and even ones a member.
func (l *lifecycle) run(round int, verb, to string, members []*harness.Member) {
	l.home.awaitHealthy()
	l.away.awaitHealthy()
	args := []string{"tenant", verb, l.tenant, "--to", to, "--yes"}
	if round == 0 {
		begun := time.Now()
		l.home.ctl(args...)
		l.durations[verb] = time.Since(begun)
		log.Printf("a %s without faults took %v", verb, l.durations[verb].Round(time.Millisecond))
		return
	}

	command := process.Start(fmt.Sprint(verb, round), "drystone", l.home.ctlArgs(args...)...)
	// Each round interrupts a different part of the command.
	part := l.durations[verb] / faultRounds
	delay := part*time.Duration(round-1) + rand.N(part)
	time.Sleep(delay)
	victim, wasRunning := "the command", !command.HasEnded()
	if round%2 == 1 {
		command.Kill()
	} else {
		member := members[rand.N(len(members))]
		victim = member.Dir
		member.Stop(syscall.SIGKILL)
		command.Wait()
		member.Start("drystone")
	}
	log.Printf("%s %d: killed %s after %v (command still running: %v); %v",
		verb, round, victim, delay.Round(time.Millisecond), wasRunning, command.Cmd.ProcessState)
	if command.Cmd.ProcessState.Success() {
		return
	}

	for rerun := 1; ; rerun++ {
		err := l.home.try(args...)
		if err == nil {
			return
		}
		must.Hold(rerun < rerunsMax, "rerunning does not finish the %s: %v", verb, err)
		log.Print("  a rerun failed: ", err)
		l.home.awaitHealthy()
		l.away.awaitHealthy()
	}
}
