//go:build linux

package main

import (
	"io"
	"math/rand/v2"
	"net"
	"sync/atomic"

	"drystone/load/internal/must"
)

// forwarder acts like a DNS name: pointing it elsewhere affects only new connections.
type forwarder struct {
	address string
	targets atomic.Pointer[[]string]
}

func startForwarder(urls ...string) *forwarder {
	listener := must.Get(net.Listen("tcp", "127.0.0.1:0"))
	f := &forwarder{address: listener.Addr().String()}
	f.point(urls...)
	go func() {
		for {
			go f.forward(must.Get(listener.Accept()))
		}
	}()
	return f
}

func (f *forwarder) point(urls ...string) {
	f.targets.Store(&urls)
}

func (f *forwarder) forward(conn net.Conn) {
	defer conn.Close()
	urls := *f.targets.Load()
	for _, n := range rand.Perm(len(urls)) {
		server, err := net.Dial("tcp", hostPort(urls[n]))
		if err != nil {
			continue
		}
		go func() {
			_, _ = io.Copy(server, conn) // either end may close
			server.Close()
		}()
		_, _ = io.Copy(conn, server)
		return
	}
}
