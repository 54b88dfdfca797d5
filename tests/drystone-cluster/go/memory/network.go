//go:build linux

package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"sync"
	"time"

	"google.golang.org/grpc"

	"drystone/load/internal/must"
	"drystone/load/internal/process"
)

// haproxySettings have HTTP/2 on both sides, and HAProxy's default flow control.
const haproxySettings = `global
 maxconn 2000
defaults
 mode http
 timeout connect 10s
 timeout client 1h
 timeout server 1h
listen store
 bind %s proto h2
 server member %s ssl verify none alpn h2
`

func startHAProxy(t *trial) string {
	address := t.newAddress()
	path := filepath.Join(t.cluster.Dir, "haproxy.cfg")
	must.Do(os.WriteFile(path, fmt.Appendf(nil, haproxySettings, address, hostPort(t.endpoint)), 0o600))
	return t.startProxy(address, *haproxy, "-db", "-f", path)
}

func startGRPCProxy(t *trial) string {
	address := t.newAddress()
	return t.startProxy(address, *drystone, "grpc-proxy", "start", "--listen-addr="+address, "--endpoints="+t.endpoint,
		"--insecure-skip-tls-verify", "--data-dir="+filepath.Join(t.cluster.Dir, "proxy"))
}

// startProxy runs it outside the members' cgroups.
func (t *trial) startProxy(address, program string, args ...string) (url string) {
	t.proxyProcess = process.Start(filepath.Join(t.cluster.Dir, "proxy"), program, args...)
	t.await(func() error {
		conn, err := net.Dial("tcp", address)
		if err != nil {
			return err
		}
		return conn.Close()
	})
	return "http://" + address
}

// network can be slow or down for the clients that use it.
type network struct {
	// uploadBytesPerSecond applies to each connection. 0 is no limit.
	uploadBytesPerSecond int
	// outage is locked while nothing passes.
	outage sync.RWMutex
}

func (n *network) dialer() grpc.DialOption {
	return grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
		if err != nil {
			return nil, err
		}
		return link{conn, n}, nil
	})
}

func (n *network) awaitService() {
	n.outage.RLock()
	defer n.outage.RUnlock()
}

type link struct {
	net.Conn
	network *network
}

func (l link) Read(buffer []byte) (int, error) {
	length, err := l.Conn.Read(buffer)
	l.network.awaitService()
	return length, err
}

func (l link) Write(data []byte) (int, error) {
	l.network.awaitService()
	if rate := l.network.uploadBytesPerSecond; rate > 0 {
		time.Sleep(time.Second * time.Duration(len(data)) / time.Duration(rate))
	}
	return l.Conn.Write(data)
}
