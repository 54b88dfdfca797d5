//go:build linux

package harness

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"drystone/load/internal/must"
)

// Relay is in front of a member's peer port. It delays all bytes, and can break the connections
// that one other member opens.
type Relay struct {
	listener net.Listener
	target   string
	delay    time.Duration
	fault    atomic.Pointer[LinkFault]
	// open maps each connection to the start of its first request.
	open sync.Map
	// Hits counts the connections that were reset and the reads that were held back.
	Hits atomic.Int64
}

// LinkFault is what happens to the connections of a dialer. Held bytes arrive later, as with TCP.
type LinkFault struct {
	// Dialer is the id of the member that opens the connections.
	Dialer                 uint64
	Reset, HoldIn, HoldOut bool
}

func startRelay(address, target string, delay time.Duration) *Relay {
	r := &Relay{listener: must.Get(net.Listen("tcp", address)), target: target, delay: delay}
	go func() {
		for {
			conn, err := r.listener.Accept()
			if err != nil {
				return
			}
			go r.serve(conn.(*net.TCPConn))
		}
	}()
	return r
}

// Set begins a fault; nil ends it.
func (r *Relay) Set(fault *LinkFault) {
	r.fault.Store(fault)
	for conn, head := range r.open.Range {
		if r.faultOf(head.([]byte)).Reset {
			r.reset(conn.(*net.TCPConn))
		}
	}
}

// All members dial from one address, so only the header of raft's requests tells them apart.
func (r *Relay) faultOf(head []byte) LinkFault {
	fault := r.fault.Load()
	if fault == nil || !bytes.Contains(bytes.ToLower(head), fmt.Appendf(nil, "x-server-from: %x", fault.Dialer)) {
		return LinkFault{}
	}
	return *fault
}

func (r *Relay) reset(conn *net.TCPConn) {
	r.Hits.Add(1)
	_ = conn.SetLinger(0) // it may be closed
	conn.Close()
}

func (r *Relay) serve(conn *net.TCPConn) {
	defer conn.Close()
	time.Sleep(2 * r.delay) // the handshake, or its refusal
	server, err := net.Dial("tcp", r.target)
	if err != nil {
		r.reset(conn)
		return
	}
	defer server.Close()
	head := make([]byte, 1024)
	length, _ := conn.Read(head) // the next read fails too
	head = head[:length]
	r.open.Store(conn, head)
	defer r.open.Delete(conn)
	if r.faultOf(head).Reset {
		r.reset(conn)
		return
	}
	go func() {
		r.forward(server, io.MultiReader(bytes.NewReader(head), conn), func() bool { return r.faultOf(head).HoldIn })
		server.Close()
	}()
	r.forward(conn, server, func() bool { return r.faultOf(head).HoldOut })
}

// forward copies one direction. Its end is delayed like the bytes.
func (r *Relay) forward(to io.Writer, from io.Reader, isHeld func() bool) {
	type piece struct {
		data []byte
		err  error
		due  time.Time
	}
	pieces := make(chan piece, 1024)
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() {
		buffer := make([]byte, 32<<10)
		for err := error(nil); err == nil; {
			var length int
			length, err = from.Read(buffer)
			select {
			case pieces <- piece{bytes.Clone(buffer[:length]), err, time.Now().Add(r.delay)}:
			case <-ctx.Done():
				return
			}
		}
	}()
	for next := range pieces {
		time.Sleep(time.Until(next.due))
		if isHeld() {
			r.Hits.Add(1)
		}
		for isHeld() {
			time.Sleep(time.Millisecond)
		}
		if _, err := to.Write(next.data); err != nil || next.err != nil {
			return
		}
	}
}
