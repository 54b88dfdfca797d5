//go:build linux

package main

import (
	"fmt"
	"log"
	"math"
	"math/rand/v2"
	"time"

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
	first, l := must.Get(leader.status()), startLoad(c.members, 50)
	expectSameLeader := func() {
		for _, m := range c.members {
			term := must.Get(m.status()).RaftTerm
			must.Hold(term == first.RaftTerm, "%s has term %d, not %d", m.dir, term, first.RaftTerm)
		}
		must.Hold(must.Get(leader.status()).Leader == first.Leader, "the leader has stepped down")
	}
	random, count := rand.New(rand.NewPCG(*seed, 0)), 0
	for _, follower := range followers {
		id, hits := must.Get(follower.status()).Header.MemberId, leader.relay.hits.Load()
		for end := time.Now().Add(*duration / 2); time.Now().Before(end); count++ {
			f, length := pick(random, flaps), randomDuration(random, longestFlap)
			if count < len(flaps) {
				f, length = flaps[count], longestFlap
			}
			log.Printf("%s: %s for %v", follower.dir, f.name, length)
			f.atLeader.dialer, f.atFollower.dialer = id, first.Leader
			leader.relay.set(&f.atLeader)
			follower.relay.set(&f.atFollower)
			time.Sleep(length)
			leader.relay.set(nil)
			follower.relay.set(nil)
			time.Sleep(randomDuration(random, 3*time.Second))
			if count < len(flaps) {
				process.Await(func() error { return l.verify(c.members) })
			}
			expectSameLeader()
		}
		must.Hold(leader.relay.hits.Load() > hits, "no connection of %s was affected", follower.dir)
		process.Await(c.sound)
	}
	l.stop()
	must.Do(l.verify(c.members))
	expectSameLeader()
	c.remove()
	fmt.Printf("%d faults in %v: the leader and term %d stayed.\n", count, *duration, first.RaftTerm)
	fmt.Printf("%d of %d requests to all members failed: %v\n", l.failed, l.requests, l.failures)
}

var flaps = []struct {
	name                 string
	atLeader, atFollower linkFault
}{
	{"all connections are reset", linkFault{reset: true}, linkFault{reset: true}},
	{"the follower's connections are reset", linkFault{reset: true}, linkFault{}},
	{"the leader's connections are reset", linkFault{}, linkFault{reset: true}},
	{"silence", linkFault{holdIn: true, holdOut: true}, linkFault{holdIn: true, holdOut: true}},
	{"silence towards the leader", linkFault{holdIn: true}, linkFault{holdOut: true}},
	{"silence towards the follower", linkFault{holdOut: true}, linkFault{holdIn: true}},
}

// randomDuration is at least 1 ms. Each order of magnitude is equally likely.
func randomDuration(random *rand.Rand, limit time.Duration) time.Duration {
	return time.Duration(math.Pow(float64(limit.Milliseconds()), random.Float64())) * time.Millisecond
}
