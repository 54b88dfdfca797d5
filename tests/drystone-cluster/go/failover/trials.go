//go:build linux

package main

import (
	"errors"
	"log"
	"math/rand/v2"
	"syscall"
	"time"

	"drystone/load/internal/load"
	"drystone/load/internal/must"
	"drystone/load/internal/process"
)

const writesPerSecond = 400

// loseLeader signals the leader of a new cluster, under load on the others. It returns the pause of
// writes and the number of requests that failed, and panics if a write is lost or applied twice.
func loseLeader(program string, delay time.Duration, signal syscall.Signal) (pause time.Duration, failed int) {
	c := startCluster(program, delay)
	leader, followers := c.roles()
	l := startLoad(followers, writesPerSecond)
	// The signal comes at any time between two ticks.
	time.Sleep(500*time.Millisecond + rand.N(100*time.Millisecond))
	status := must.Get(leader.AskStatus())
	must.Hold(status.Leader == status.Header.MemberId, "the leader changed before the signal")
	signalled := time.Now()
	leader.Signal(signal)
	process.Await(func() (err error) {
		pause, err = longestPause(l.Writes(), signalled)
		return err
	})
	l.Stop()
	must.Do(verify(l))
	result := l.Result()
	log.Printf("%s, %v apart, %v: pause %v, %d of %d failed %v", program, delay, signal,
		pause.Round(100*time.Microsecond), result.Failed(), result.Scheduled, failures(result))
	if result.Failed() > 0 && program == *drystone {
		log.Print(c.Dir, " is kept")
		c.Stop()
	} else {
		c.remove()
	}
	return pause, result.Failed()
}

// longestPause is the longest time between two answers, from the last one before the signal until
// 100 later writes have succeeded. A leader may still commit a few before the signal takes effect.
func longestPause(writes []load.Write, signalled time.Time) (pause time.Duration, err error) {
	later := 0
	for i, w := range writes[1:] {
		if w.Answered.After(signalled) {
			pause = max(pause, w.Answered.Sub(writes[i].Answered))
		}
		if w.Sent.After(signalled) {
			later++
		}
		if later == 100 {
			return pause, nil
		}
	}
	return 0, errors.New("writes do not go on")
}

// needsPerson flips a bit in a member's log, restarts it, and tells whether it fails to serve again.
func needsPerson(program string) bool {
	c := startCluster(program, 0)
	l := startLoad(c.Members, writesPerSecond)
	time.Sleep(300 * time.Millisecond)
	l.Stop()
	must.Do(verify(l))
	m := c.Members[rand.N(len(c.Members))]
	damageLog(m.Dir, load.ValueOf(l.Writes()[0].Key))
	restart(m, syscall.SIGKILL)
	err := must.Attempt(func() { process.Await(c.sound) })
	if err == nil {
		must.Do(verify(l))
	} else {
		log.Printf("%s after a flipped bit: %v", program, err)
	}
	c.remove()
	return err != nil
}
