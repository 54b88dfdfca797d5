//go:build linux

package main

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"drystone/load/internal/harness"
	"drystone/load/internal/must"
	"drystone/load/internal/process"
)

type cluster struct{ *harness.Cluster }

func startCluster() cluster {
	flags := []string{
		fmt.Sprint("--election-timeout=", electionTimeout.Milliseconds()),
		fmt.Sprint("--max-txn-ops=", keysPerTxn),
		fmt.Sprint("--quota-backend-bytes=", max(2000, 3**megabytes)*1_000_000),
	}
	dir := must.Get(os.MkdirTemp("", "drystone-restore-"))
	c := cluster{harness.Found(*drystone, 3, harness.Options{Dir: dir, Flags: flags})}
	for _, m := range c.Members {
		process.Await(func() error {
			_, err := m.AskStatus()
			return err
		})
	}
	return c
}

// patiently limits a step that takes longer with a larger store.
func patiently() (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.Background(), process.Timeout)
}

func (c cluster) ctl(args ...string) {
	ctx, cancel := patiently()
	defer cancel()
	cmd := process.Command(ctx, *drystone, append([]string{"ctl", "--endpoints=" + c.Members[0].ClientURL}, args...)...)
	cmd.Stdout = os.Stderr
	cmd.Stderr = os.Stderr
	err := cmd.Run()
	must.Hold(err == nil, "ctl %v: %v", args, err)
}

func (c cluster) term() uint64 { return must.Get(c.Members[0].AskStatus()).RaftTerm }

// diskBytes measures one data directory, and skips files that the member deletes meanwhile.
func (c cluster) diskBytes() (sum int64) {
	must.Do(filepath.Walk(c.Members[0].Dir, func(_ string, file fs.FileInfo, err error) error {
		if err == nil {
			sum += file.Size()
		}
		return nil
	}))
	return sum
}
