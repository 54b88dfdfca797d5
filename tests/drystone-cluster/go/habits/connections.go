package main

import (
	"context"
	"net"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
)

// connectForEachCall makes 1,000 calls a second, each on a connection of its own.
func connectForEachCall(t *trial) {
	begun := time.Now()
	each(t.size, 1000, func(n int) {
		time.Sleep(time.Until(begun.Add(time.Duration(n) * time.Millisecond)))
		c := t.connect(t.leader)
		defer c.close()
		t.read(c, t.timeout, 0, t.prefix)
	})
}

// reconnect has clients with a watch lose their connections at once, twice. Each must read again,
// and get the event that it missed.
func reconnect(t *trial) {
	writer, watched := t.connect(t.leader), t.prefix+"watched"
	first, ok := t.do(writer, t.timeout, clientv3.OpPut(watched, "v"))
	if !ok {
		return
	}
	// A load balancer's health check resets its connection before the first byte.
	reset(must(net.Dial("tcp", t.leader.endpoint)))

	clients := make([]*client, t.size)
	sockets := make([]atomic.Pointer[net.Conn], t.size)
	var events atomic.Int64
	for n := range clients {
		clients[n] = t.connect(t.leader, grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
			socket, err := new(net.Dialer).DialContext(ctx, "tcp", address)
			if err == nil {
				sockets[n].Store(&socket)
			}
			return socket, err
		}))
		go follow(t.ctx, clients[n], watched, first.Put().Header.Revision, &events)
	}
	expected := t.size
	for round := range 3 {
		if round > 0 {
			for n, c := range clients {
				if socket := sockets[n].Swap(nil); socket != nil {
					c.cuts.Add(1)
					reset(*socket)
				}
			}
			if _, ok := t.do(writer, t.timeout, clientv3.OpPut(watched, "v")); ok {
				expected += t.size
			}
		}
		each(t.size, t.size, func(n int) {
			// A call that is sent before gRPC has noticed the cut fails with any server.
			for begun := time.Now(); clients[n].cuts.Load() > 0 && time.Since(begun) < t.timeout; {
				time.Sleep(10 * time.Millisecond)
			}
			t.read(clients[n], t.timeout, 1, watched)
		})
		t.awaitEvents(func() int { return expected - int(events.Load()) })
	}
}

func reset(socket net.Conn) {
	// Both fail only if it is closed already.
	_ = socket.(*net.TCPConn).SetLinger(0)
	_ = socket.Close()
}
