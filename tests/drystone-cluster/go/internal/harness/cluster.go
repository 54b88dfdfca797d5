//go:build linux

// Package harness runs members and clusters of Drystone or etcd as processes, on free loopback
// ports. It panics if that cannot go on. What makes a member ready is for each test to say.
package harness

import (
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// Options apply to all members of a cluster.
type Options struct {
	// Dir has the members' data directories.
	Dir string
	// LogDir has their logs. It is Dir if it is empty.
	LogDir string
	Flags  []string
	// With a Delay, the members talk to each other through relays.
	Delay time.Duration
	// IsSecure makes new URLs begin with https. The certificates are named in flags.
	IsSecure bool
}

// Cluster is a set of members. One goroutine at a time may change it.
type Cluster struct {
	Options
	// Members are the ones that --initial-cluster lists.
	Members []*Member
	// All also has those that have not joined yet, or have left.
	All    []*Member
	claims []net.PacketConn
}

// New returns a cluster without members.
func New(options Options) *Cluster {
	return &Cluster{Options: options}
}

// Found starts the members of a new cluster, and does not wait for them.
func Found(program string, size int, options Options) *Cluster {
	c := New(options)
	for range size {
		c.Join(c.NewMember())
	}
	for _, m := range c.Members {
		m.Start(program)
	}
	return c
}

// NewMember chooses a name, a directory and ports.
func (c *Cluster) NewMember() *Member {
	m := &Member{cluster: c, Name: fmt.Sprint("m", len(c.All)), ClientURL: c.NewURL()}
	m.Dir = filepath.Join(c.Dir, m.Name)
	peerAddress := c.claimAddress()
	m.PeerURL = c.url(peerAddress)
	if c.Delay > 0 {
		m.Relay = startRelay(peerAddress, c.claimAddress(), c.Delay)
	}
	c.All = append(c.All, m)
	return m
}

// Join lists a member in the flags of later starts. It does not tell the running members.
func (c *Cluster) Join(m *Member) {
	c.Members = append(c.Members, m)
}

// Leave undoes Join.
func (c *Cluster) Leave(m *Member) {
	c.Members = slices.DeleteFunc(c.Members, func(it *Member) bool { return it == m })
}

// Endpoints returns the client URLs of all members, whether they run or not.
func (c *Cluster) Endpoints() (urls []string) {
	for _, m := range c.All {
		urls = append(urls, m.ClientURL)
	}
	return urls
}

func (c *Cluster) initialCluster() string {
	var peers []string
	for _, m := range c.Members {
		peers = append(peers, m.Name+"="+m.PeerURL)
	}
	return strings.Join(peers, ",")
}

// Stop kills the members, and closes their clients, relays and ports. It keeps the files.
func (c *Cluster) Stop() {
	for _, m := range c.All {
		m.Kill()
		if m.client != nil {
			m.client.Close()
		}
		if m.Relay != nil {
			m.Relay.listener.Close()
		}
	}
	for _, claim := range c.claims {
		claim.Close()
	}
}
