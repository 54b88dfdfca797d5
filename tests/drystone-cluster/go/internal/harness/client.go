//go:build linux

package harness

import (
	"context"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"

	"drystone/load/internal/must"
)

// RequestTimeout is longer than the 7 s after which the servers give up.
const RequestTimeout = 10 * time.Second

// redialPause is short and does not grow, so that a client finds a member soon after its restart.
const redialPause = 100 * time.Millisecond

// Connect returns a client of all members, without TLS and with gRPC's usual pauses between dials.
// The caller closes it.
func (c *Cluster) Connect() *clientv3.Client {
	return must.Get(clientv3.New(clientv3.Config{Endpoints: c.Endpoints(), Logger: zap.NewNop()}))
}

// Client talks only to this member, without TLS. The cluster's Stop closes it.
func (m *Member) Client() *clientv3.Client {
	if m.client == nil {
		redial := grpc.WithConnectParams(grpc.ConnectParams{
			Backoff:           backoff.Config{BaseDelay: redialPause, Multiplier: 1, MaxDelay: redialPause},
			MinConnectTimeout: RequestTimeout,
		})
		m.client = must.Get(clientv3.New(clientv3.Config{
			Endpoints: []string{m.ClientURL}, Logger: zap.NewNop(), DialOptions: []grpc.DialOption{redial},
		}))
	}
	return m.client
}

// AskStatus asks the member for its id, leader and term.
func (m *Member) AskStatus() (*clientv3.StatusResponse, error) {
	ctx, cancel := context.WithTimeout(context.Background(), RequestTimeout)
	defer cancel()
	return m.Client().Status(ctx, m.ClientURL)
}
