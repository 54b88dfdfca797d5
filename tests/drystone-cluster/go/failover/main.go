//go:build linux

// Failover tests three real members with etcd's client while leaders die and links flap.
// After a failure the logs and data directories are kept.
package main

import (
	"flag"
	"fmt"
	"log"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"drystone/load/internal/must"
	"drystone/load/internal/process"
)

var (
	drystone = flag.String("drystone", "drystone", "Drystone's binary")
	etcd     = flag.String("etcd", "etcd", "table, arbiter: the binary to compare with")
	rounds   = flag.Int("rounds", 10, "table: runs for each figure")
	duration = flag.Duration("duration", 10*time.Minute, "flap: how long")
	seed     = flag.Uint64("seed", 1, "flap, arbiter: seed of the faults")
)

func main() {
	flag.DurationVar(&process.Timeout, "timeout", time.Minute, "limit for each wait")
	flag.Usage = func() {
		fmt.Fprintln(os.Stderr, "Usage: failover [flags] table|flap|arbiter")
		flag.PrintDefaults()
	}
	flag.Parse()
	run := map[string]func(){"table": printTable, "flap": flapLinks, "arbiter": compareArbiters}[flag.Arg(0)]
	if run == nil || flag.NArg() != 1 || *rounds < 1 {
		flag.Usage()
		os.Exit(2)
	}
	go exitOnSignal()
	if err := must.Attempt(func() { inTemporaryFolder(run) }); err != nil {
		process.KillAll()
		log.Fatal("failed: ", err)
	}
}

func inTemporaryFolder(run func()) {
	*drystone = must.Get(filepath.Abs(must.Get(exec.LookPath(*drystone))))
	if flag.Arg(0) == "table" || flag.Arg(0) == "arbiter" {
		*etcd = must.Get(filepath.Abs(must.Get(exec.LookPath(*etcd))))
	}
	dir := must.Get(os.MkdirTemp("", "drystone-failover-"))
	must.Do(os.Chdir(dir))
	log.Print("logs are in ", dir)
	run()
	_ = os.Remove(dir) // it stays if the files of a cluster were kept
}

// A member that has replaced its process for a repair no longer ends with its parent.
func exitOnSignal() {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	received := <-signals
	for _, p := range process.All() {
		_ = p.Cmd.Process.Kill() // it may have ended
	}
	log.Fatal(received)
}
