//go:build linux

// Restore measures how long writes pause while three members are restored online, rolled back, and
// drop their previous state. After a failure, the logs and data directories are kept.
package main

import (
	"flag"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"time"

	"drystone/load/internal/must"
	"drystone/load/internal/podgen"
	"drystone/load/internal/process"
)

var (
	drystone        = flag.String("drystone", "drystone", "Drystone's binary")
	megabytes       = flag.Int("mb", 2000, "total size of the pod values, in MB")
	changedMB       = flag.Int("changed-mb", 30, "size of the pods that change after the snapshot, in MB; at least -mb changes all")
	leasedKeys      = flag.Int("leased", 5000, "keys with a lease")
	rate            = flag.Int("rate", 50, "writes per second through each member")
	electionTimeout = flag.Duration("election-timeout", time.Second, "the members' election timeout")
	settle          = flag.Duration("settle", time.Minute, "how long to keep measuring after each command, to cover background work")
	objects         = flag.String("objects", podgen.TemplatesPath, "the pod templates")
)

func main() {
	flag.DurationVar(&process.Timeout, "timeout", 30*time.Minute, "limit for each command and wait")
	flag.Parse()
	if flag.NArg() != 0 || *megabytes < 1 || *changedMB < 0 || *leasedKeys < 0 || *rate < 1 || *settle < time.Second {
		log.Fatal("use at least -mb=1, -changed-mb=0, -leased=0, -rate=1 and -settle=1s, and no other arguments")
	}
	if err := must.Attempt(run); err != nil {
		process.KillAll()
		log.Fatal("failed: ", err)
	}
}

func run() {
	pods := podgen.ReadTemplates(*objects)
	c := startCluster()
	log.Print("filling the store in ", c.Dir)
	saved := c.fill(pods)
	snapshot := filepath.Join(c.Dir, "snapshot.db")
	c.ctl("snapshot", "save", snapshot)
	changed := c.change(pods, saved)

	phases := []phase{c.measure("no command", func() {})}
	step := func(expected contents, args ...string) {
		phases = append(phases, c.measure(args[1], func() { c.ctl(append(args, "--yes")...) }))
		c.verify(expected)
	}
	step(saved, "cluster", "restore", snapshot)
	step(changed, "cluster", "rollback")
	step(changed, "cluster", "drop", "all")

	limit := 2 * *electionTimeout
	fmt.Printf("%d MB in %d pods, of which %d MB changed, and %d leased keys. The limit for a pause is %v.\n\n",
		*megabytes, saved.pods, min(*changedMB, *megabytes), *leasedKeys, limit)
	fmt.Println(tableHeader)
	for _, p := range phases {
		fmt.Println(p)
	}
	for _, p := range phases {
		must.Hold(p.pause <= limit && p.failed == 0, "%s: writes paused for %v, and %d failed", p.name, p.pause, p.failed)
	}
	c.Stop()
	must.Do(os.RemoveAll(c.Dir))
}
