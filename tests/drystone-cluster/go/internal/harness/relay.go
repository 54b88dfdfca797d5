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
	// delays replaces delay for the connections of some dialers, by their ids; 0 is for all.
	delays sync.Map
	fault  atomic.Pointer[LinkFault]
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

// SetDelay gives later connections of a dialer another delay. 0 is for all dialers.
func (r *Relay) SetDelay(dialer uint64, delay time.Duration) {
	r.delays.Store(dialer, delay)
}

func (r *Relay) delayOf(head []byte) time.Duration {
	for dialer, delay := range r.delays.Range {
		if dialer == uint64(0) || isFrom(head, dialer.(uint64)) {
			return delay.(time.Duration)
		}
	}
	return r.delay
}

// All members dial from one address, so only the header of raft's requests tells them apart.
func isFrom(head []byte, dialer uint64) bool {
	return bytes.Contains(bytes.ToLower(head), fmt.Appendf(nil, "x-server-from: %x", dialer))
}

func (r *Relay) faultOf(head []byte) LinkFault {
	fault := r.fault.Load()
	if fault == nil || !isFrom(head, fault.Dialer) {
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
	time.Sleep(2 * r.delayOf(nil)) // the handshake, or its refusal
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
	delay := r.delayOf(head)
	go func() {
		r.forward(server, io.MultiReader(bytes.NewReader(head), conn), delay, func() bool { return r.faultOf(head).HoldIn })
		server.Close()
	}()
	r.forward(conn, server, delay, func() bool { return r.faultOf(head).HoldOut })
}

// forward copies one direction. Its end is delayed like the bytes.
func (r *Relay) forward(to io.Writer, from io.Reader, delay time.Duration, isHeld func() bool) {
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
			case pieces <- piece{bytes.Clone(buffer[:length]), err, time.Now().Add(delay)}:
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
