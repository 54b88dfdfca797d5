//go:build linux

package main

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"drystone/load/internal/must"
	"drystone/load/internal/process"
)

// cluster is three members with default timeouts. One runs at a time.
type cluster struct {
	dir     string
	members []*member
}

// startCluster returns when all members serve. With a delay, they talk through relays.
func startCluster(program string, delay time.Duration, flags ...string) *cluster {
	c := &cluster{dir: must.Get(os.MkdirTemp(".", "cluster-"))}
	addresses := freeAddresses()
	var peers []string
	for i := range 3 {
		peers = append(peers, fmt.Sprintf("m%d=http://%s", i, addresses[3+i]))
	}
	for i := range 3 {
		m := &member{dir: fmt.Sprintf("%s/m%d", c.dir, i), url: "http://" + addresses[i]}
		advertised, listening := addresses[3+i], addresses[3+i]
		if delay > 0 {
			listening = addresses[6+i]
			m.relay = startRelay(advertised, listening, delay)
		}
		m.command = append([]string{
			program, fmt.Sprint("--name=m", i), "--data-dir=" + m.dir,
			"--listen-client-urls=" + m.url, "--advertise-client-urls=" + m.url,
			"--listen-peer-urls=http://" + listening, "--initial-advertise-peer-urls=http://" + advertised,
			"--initial-cluster=" + strings.Join(peers, ","), "--initial-cluster-token=" + c.dir,
		}, flags...)
		m.start()
		m.client = connect(m.url)
		c.members = append(c.members, m)
	}
	process.Await(c.sound)
	return c
}

func (c *cluster) sound() (err error) {
	for _, m := range c.members {
		err = errors.Join(err, m.sound())
	}
	return err
}

func (c *cluster) roles() (leader *member, followers []*member) {
	process.Await(func() error {
		for i, m := range c.members {
			if status, err := m.status(); err == nil && status.Leader == status.Header.MemberId {
				leader, followers = m, slices.Delete(slices.Clone(c.members), i, i+1)
				return nil
			}
		}
		return errors.New("no leader")
	})
	return leader, followers
}

// stop keeps the files.
func (c *cluster) stop() {
	for _, m := range c.members {
		m.process.Kill()
		m.client.Close()
		if m.relay != nil {
			m.relay.listener.Close()
		}
	}
}

func (c *cluster) remove() {
	c.stop()
	must.Do(os.RemoveAll(c.dir))
}
