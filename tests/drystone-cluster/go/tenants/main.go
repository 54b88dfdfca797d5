//go:build linux

// Tenants measures a cluster with many tenants, and runs three kube-apiservers as tenants beside
// them. It needs drystone in PATH, and for the API servers kube-apiserver, etcd and etcdutl, and the
// ports 31211 to 31213. After a failure the logs are kept.
package main

import (
	"flag"
	"log"
	"os"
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
	floodKind  = flag.String("flood", "", "internal: be the process that floods")
)

func main() {
	flag.DurationVar(&process.Timeout, "timeout", 5*time.Minute, "limit for each wait and command")
	flag.Parse()
	if *floodKind != "" {
		flood(*floodKind, flag.Args())
		return
	}
	must.Hold(*only == "" || *only == "memory" || *only == "floods" || *only == "kubernetes",
		"-only takes memory, floods or kubernetes")
	dir := must.Get(os.MkdirTemp("", "drystone-tenants-"))
	must.Do(os.Chdir(dir))
	log.Print("logs are in ", dir)
	run()
	must.Do(os.RemoveAll(dir))
	log.Print("passed")
}

func run() {
	defer process.KillAll()
	createAuthority()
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
