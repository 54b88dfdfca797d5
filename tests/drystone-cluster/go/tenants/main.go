//go:build linux

// Tenants measures a cluster with many tenants, and runs three kube-apiservers as tenants beside
// them. It needs drystone in PATH, and for the API servers kube-apiserver, etcd and etcdutl, and the
// ports 31211 to 31213. After a failure the logs are kept.
//
// A subcommand, followed by any flags, runs one of these trials instead:
//
//	patroni    restores and moves Patroni's tenant, with kills; needs patroni and PostgreSQL
//	apiserver  does the same for a kube-apiserver, and fills its quota
//	leaders    restores and rolls back under Patroni and controller managers, and then kills their leaders
//	move       measures how long a move holds writes
//	neighbors  measures a tenant's latency beside another tenant's loads
//	soak       serves Patroni and a kube-apiserver through faults and operator commands, with the backup on
package main

import (
	"flag"
	"log"
	"os"
	"strings"
	"time"

	"drystone/load/internal/must"
	"drystone/load/internal/process"
)

var (
	only       = flag.String("only", "", "run one part: memory, floods or kubernetes")
	idleCount  = flag.Int("tenants", 1000, "idle tenants on three members, each with 70 watches")
	phase      = flag.Duration("phase", 10*time.Second, "how long each load lasts")
	flooders   = flag.Int("flooders", 256, "concurrent requests of a flood")
	slowdown   = flag.Float64("slowdown-max", 5, "fail if a flood multiplies another tenant's p99 by more than this")
	compaction = flag.Duration("compaction-interval", 0, "of the API servers, if not their default")
	keyCount   = flag.Int("keys", 100_000, "keys of the large tenant in move and neighbors")
	holdMax    = flag.Duration("hold-max", time.Second, "fail if a move holds a write for longer than this")
	soakTime   = flag.Duration("duration", 90*time.Minute, "of the soak")
	stepPause  = flag.Duration("step-pause", 2*time.Minute, "between two faults or commands of the soak")
	writePause = flag.Duration("write-pause", 100*time.Millisecond, "between two API writes of the soak")
	historyAge = flag.Duration("retention", 10*time.Minute, "of the store's history and the backup in the soak")
	loadName   = flag.String("load", "", "internal: be the process that runs this load")
	floodKind  = flag.String("flood", "", "internal: be the process that floods")
)

var trials = map[string]func(){
	"":          runShared,
	"patroni":   runPatroni,
	"apiserver": runAPIServer,
	"leaders":   runLeaders,
	"move":      measureMove,
	"neighbors": measureNeighbors,
	"soak":      runSoak,
}

func main() {
	flag.DurationVar(&process.Timeout, "timeout", 5*time.Minute, "limit for each wait and command")
	flag.Parse()
	if *floodKind != "" {
		flood(*floodKind, flag.Args())
		return
	}
	if *loadName != "" {
		runLoad(*loadName, flag.Arg(0))
		return
	}

	trial := trials[flag.Arg(0)]
	if flag.NArg() > 0 {
		must.Do(flag.CommandLine.Parse(flag.Args()[1:]))
	}
	must.Hold(trial != nil && flag.NArg() == 0, "usage: tenants [patroni|apiserver|leaders|move|neighbors|soak] [flags]")
	must.Hold(*only == "" || *only == "memory" || *only == "floods" || *only == "kubernetes",
		"-only takes memory, floods or kubernetes")
	must.Hold(*writePause > 0, "-write-pause must be above zero")

	dir := must.Get(os.MkdirTemp("", "drystone-tenants-"))
	must.Do(os.Chdir(dir))
	log.Print("logs are in ", dir)
	run(trial)
	must.Do(os.RemoveAll(dir))
	log.Print("passed")
}

func run(trial func()) {
	hasPassed := false
	defer func() {
		process.KillAll()
		if !hasPassed {
			for _, p := range process.All() {
				log.Printf("the end of %s.log:\n%s", p.Name, lastLines(p.Name+".log", 20))
			}
		}
	}()

	createAuthority()
	trial()
	hasPassed = true
}

func lastLines(path string, count int) string {
	lines := strings.Split(strings.TrimSpace(string(must.Get(os.ReadFile(path)))), "\n")
	return strings.Join(lines[max(0, len(lines)-count):], "\n")
}

func runShared() {
	if *only == "" || *only == "memory" {
		measureMemory()
	}
	if *only == "memory" {
		return
	}
	shared := found("shared", 3)
	idle := addIdleTenants(shared)
	if *only != "kubernetes" {
		measureFloods(shared)
	}
	if *only != "floods" {
		runKubernetes(shared)
	}
	idle.check()
}
