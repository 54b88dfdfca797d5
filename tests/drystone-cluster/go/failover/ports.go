//go:build linux

package main

import (
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
)

// claims keep other test programs from the ports of a member that restarts, as in src/ports.rs.
var claims []net.PacketConn

// freeAddresses returns the same nine for each cluster.
var freeAddresses = sync.OnceValue(func() (addresses []string) {
	for _, offset := range rand.Perm(1000) {
		address := fmt.Sprint("127.0.0.1:", 26000+offset)
		claim, err := net.ListenPacket("udp", address)
		if err != nil {
			continue
		}
		claims = append(claims, claim)
		if listener, err := net.Listen("tcp", address); err == nil {
			listener.Close()
			addresses = append(addresses, address)
		}
		if len(addresses) == 9 {
			return addresses
		}
	}
	panic("too few ports are free")
})
