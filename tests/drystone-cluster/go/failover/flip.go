//go:build linux

package main

import (
	"bytes"
	"fmt"
	"log"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"syscall"
	"time"

	"drystone/load/internal/harness"
	"drystone/load/internal/load"
	"drystone/load/internal/must"
	"drystone/load/internal/process"
)

// flipsPerCluster bounds the data that each check reads.
const flipsPerCluster = 50

const scanInterval = 300 * time.Millisecond

// flipBytes damages one byte at a time. After a failure it goes on with a new cluster.
func flipBytes() {
	tally, failed := map[string]map[string]int{}, 0
	for n := 0; n < *flips; {
		// Frequent flushes put most keys into the store's files, and take them out of the log.
		c := startCluster(*drystone, 0, "--damage-scan-interval="+scanInterval.String(),
			"--snapshot-count=200", "--snapshot-catchup-entries=200")
		l := startLoad(c.Members, 50)
		var err error
		for end := min(n+flipsPerCluster, *flips); n < end && err == nil; n++ {
			f := flip{outcome: "failed"}
			err = must.Attempt(func() { f.run(c, l, rand.New(rand.NewPCG(*seed, uint64(n)))) })
			log.Printf("flip %d: %s: %s", n+1, f.description, f.outcome)
			if tally[f.kind] == nil {
				tally[f.kind] = map[string]int{}
			}
			tally[f.kind][f.outcome]++
		}
		if err != nil {
			failed++
			log.Printf("FAILED, and %s is kept: %v", c.Dir, err)
			c.Stop()
			l.Stop()
			continue
		}
		l.Stop()
		must.Do(verify(l))
		c.remove()
	}
	fmt.Println("| file | harmless | repaired | failed |\n|---|---|---|---|")
	for _, kind := range slices.Sorted(maps.Keys(tally)) {
		row := tally[kind]
		fmt.Printf("| `%s` | %d | %d | %d |\n", kind, row["harmless"], row["repaired"], row["failed"])
	}
	must.Hold(failed == 0, "%d of %d flips with seed %d", failed, *flips, *seed)
}

type flip struct {
	kind, description, outcome string
}

// run damages a running member, and restarts it so that damage shows which only a start reads.
func (f *flip) run(c cluster, l *load.Steady, random *rand.Rand) {
	m, isAtOnce := pick(random, c.Members), random.IntN(2) == 0
	signal := pick(random, []syscall.Signal{syscall.SIGKILL, syscall.SIGTERM})
	leader, _ := c.roles()
	allowRepairs(m)
	repairs := repairsOf(m)
	process.Await(func() (err error) {
		f.kind, f.description, err = damageAnyFile(random, m.Dir)
		return err
	})
	f.description += fmt.Sprintf(", leader: %t, %v at once: %t", m == leader, signal, isAtOnce)
	if !isAtOnce {
		settle(c, l)
	}
	restart(m, signal)
	process.Await(c.sound)
	settle(c, l)
	f.outcome = "harmless"
	if repairsOf(m) > repairs {
		f.outcome = "repaired"
	}
}

// settle leaves time for a scan, and waits until all members are sound and have all data.
func settle(c cluster, l *load.Steady) {
	time.Sleep(3 * scanInterval)
	process.Await(func() error {
		if err := verify(l); err != nil {
			return err
		}
		return c.sound()
	})
}

// allowRepairs lifts the limit of three repairs a day. A list of one stays, to be damaged too.
func allowRepairs(m *harness.Member) {
	path := m.Dir + "/member/repairs.json"
	if list, _ := os.ReadFile(path); bytes.ContainsRune(list, ',') {
		must.Do(os.Remove(path))
	}
}
