//go:build linux

package harness

import (
	"fmt"
	"math/rand/v2"
	"net"
	"syscall"
)

// The ports are below those that Linux gives to outgoing connections.
const (
	firstPort = 10_000
	portCount = 20_000
)

// NewURL returns a URL with a free port, which is the cluster's until Stop.
func (c *Cluster) NewURL() string {
	return c.url(c.claimAddress())
}

func (c *Cluster) url(address string) string {
	if c.IsSecure {
		return "https://" + address
	}
	return "http://" + address
}

// claimAddress holds the UDP port of the same number, as src/ports.rs does. That keeps other test
// programs from the port of a member that has not started yet, or restarts.
func (c *Cluster) claimAddress() string {
	for range portCount {
		address := fmt.Sprint("127.0.0.1:", firstPort+rand.IntN(portCount))
		claim, err := net.ListenPacket("udp4", address)
		if err != nil {
			continue
		}
		if isFree(address) {
			c.claims = append(c.claims, claim)
			return address
		}
		claim.Close()
	}
	panic("no port is free")
}

func isFree(address string) bool {
	// A child that is forked meanwhile would hold the listener for a moment.
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	listener, err := net.Listen("tcp4", address)
	if err != nil {
		return false
	}
	listener.Close()
	return true
}
