//go:build linux

package main

import (
	"errors"
	"os"
	"slices"
	"syscall"
	"time"

	"drystone/load/internal/harness"
	"drystone/load/internal/must"
	"drystone/load/internal/process"
)

// cluster is three members with default timeouts. One runs at a time.
type cluster struct{ *harness.Cluster }

// startCluster returns when all members serve. With a delay, they talk through relays.
func startCluster(program string, delay time.Duration, flags ...string) cluster {
	dir := must.Get(os.MkdirTemp(".", "cluster-"))
	options := harness.Options{Dir: dir, Delay: delay, Flags: append(flags, "--initial-cluster-token="+dir)}
	c := cluster{harness.Found(program, 3, options)}
	process.Await(c.sound)
	return c
}

func (c cluster) sound() (err error) {
	for _, m := range c.Members {
		err = errors.Join(err, sound(m))
	}
	return err
}

func (c cluster) roles() (leader *harness.Member, followers []*harness.Member) {
	process.Await(func() error {
		for i, m := range c.Members {
			if status, err := m.AskStatus(); err == nil && status.Leader == status.Header.MemberId {
				leader = m
				followers = slices.Delete(slices.Clone(c.Members), i, i+1)
				return nil
			}
		}
		return errors.New("no leader")
	})
	return leader, followers
}

func (c cluster) remove() {
	c.Stop()
	must.Do(os.RemoveAll(c.Dir))
}

func restart(m *harness.Member, signal syscall.Signal) {
	m.Stop(signal)
	m.Start(m.Program)
}
