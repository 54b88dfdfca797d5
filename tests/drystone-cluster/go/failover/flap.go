//go:build linux

package main

import (
	"fmt"
	"log"
	"math"
	"math/rand/v2"
	"time"

	"drystone/load/internal/harness"
	"drystone/load/internal/must"
	"drystone/load/internal/process"
)

// longestFlap outlasts the server's timeout of a request, but not the client's. A run begins with
// one such fault of each kind.
const longestFlap = 8 * time.Second

// flapLinks breaks the link between the leader and a follower again and again. The followers stand
// for election in an order, so each has half of the time.
func flapLinks() {
	c := startCluster(*drystone, time.Microsecond)
	leader, followers := c.roles()
	first, l := must.Get(leader.AskStatus()), startLoad(c.Members, 50)
	expectSameLeader := func() {
		for _, m := range c.Members {
			term := must.Get(m.AskStatus()).RaftTerm
			must.Hold(term == first.RaftTerm, "%s has term %d, not %d", m.Dir, term, first.RaftTerm)
		}
		must.Hold(must.Get(leader.AskStatus()).Leader == first.Leader, "the leader has stepped down")
	}
	random, count := rand.New(rand.NewPCG(*seed, 0)), 0
	for _, follower := range followers {
		id, hits := must.Get(follower.AskStatus()).Header.MemberId, leader.Relay.Hits.Load()
		for end := time.Now().Add(*duration / 2); time.Now().Before(end); count++ {
			f, length := flaps[random.IntN(len(flaps))], randomDuration(random, longestFlap)
			if count < len(flaps) {
				f, length = flaps[count], longestFlap
			}
			log.Printf("%s: %s for %v", follower.Dir, f.name, length)
			f.atLeader.Dialer, f.atFollower.Dialer = id, first.Leader
			leader.Relay.Set(&f.atLeader)
			follower.Relay.Set(&f.atFollower)
			time.Sleep(length)
			leader.Relay.Set(nil)
			follower.Relay.Set(nil)
			time.Sleep(randomDuration(random, 3*time.Second))
			if count < len(flaps) {
				process.Await(func() error { return verify(l) })
			}
			expectSameLeader()
		}
		must.Hold(leader.Relay.Hits.Load() > hits, "no connection of %s was affected", follower.Dir)
		process.Await(c.sound)
	}
	l.Stop()
	must.Do(verify(l))
	expectSameLeader()
	c.remove()
	fmt.Printf("%d faults in %v: the leader and term %d stayed.\n", count, *duration, first.RaftTerm)
	result := l.Result()
	fmt.Printf("%d of %d requests to all members failed: %v\n", result.Failed(), result.Scheduled, failures(result))
}

var flaps = []struct {
	name                 string
	atLeader, atFollower harness.LinkFault
}{
	{"all connections are reset", harness.LinkFault{Reset: true}, harness.LinkFault{Reset: true}},
	{"the follower's connections are reset", harness.LinkFault{Reset: true}, harness.LinkFault{}},
	{"the leader's connections are reset", harness.LinkFault{}, harness.LinkFault{Reset: true}},
	{"silence", harness.LinkFault{HoldIn: true, HoldOut: true}, harness.LinkFault{HoldIn: true, HoldOut: true}},
	{"silence towards the leader", harness.LinkFault{HoldIn: true}, harness.LinkFault{HoldOut: true}},
	{"silence towards the follower", harness.LinkFault{HoldOut: true}, harness.LinkFault{HoldIn: true}},
}

// randomDuration is at least 1 ms. Each order of magnitude is equally likely.
func randomDuration(random *rand.Rand, limit time.Duration) time.Duration {
	return time.Duration(math.Pow(float64(limit.Milliseconds()), random.Float64())) * time.Millisecond
}
