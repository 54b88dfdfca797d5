package main

import (
	"context"
	"regexp"
	"strings"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/stats"
	"google.golang.org/grpc/status"
)

// client is etcd's client on one connection. As gRPC's stats.Handler it sees every attempt of a
// call, so it also counts the errors that retries hide from the caller.
type client struct {
	*clientv3.Client
	trial     *trial
	uncounted atomic.Bool
	// cuts is how many connections the habit has closed whose end gRPC has not reported yet.
	cuts atomic.Int32
}

// abandoned marks the context of a call whose deadline is meant to pass.
type abandoned struct{}

// smallWindows keeps gRPC from reading more than 64 KiB ahead of a stream's reader.
var smallWindows = grpc.WithInitialWindowSize(64 << 10)

func (t *trial) connect(m member, options ...grpc.DialOption) *client {
	c := &client{trial: t}
	c.Client = must(clientv3.New(clientv3.Config{
		Endpoints:   []string{m.endpoint},
		TLS:         t.tls,
		DialOptions: append(options, grpc.WithStatsHandler(c)),
		Logger:      zap.NewNop(),
	}))
	return c
}

func (c *client) close() {
	c.uncounted.Store(true)
	// It returns the error of its own cancelled context.
	_ = c.Close()
}

// status uses the client's connection. Status of etcd's client would open another.
func (c *client) status(ctx context.Context) (*pb.StatusResponse, error) {
	return pb.NewMaintenanceClient(c.ActiveConnection()).Status(ctx, &pb.StatusRequest{})
}

// watchStream opens a stream that is read only when its caller does so. etcd's client reads ahead
// without a limit, and creates one watch in each round trip. It is nil after an error.
func (c *client) watchStream(ctx context.Context) pb.Watch_WatchClient {
	stream, err := pb.NewWatchClient(c.ActiveConnection()).Watch(ctx, grpc.MaxCallRecvMsgSize(1<<30))
	if err != nil {
		c.trial.count("failed call", 1)
		return nil
	}
	return stream
}

// createWatch asks for a watch of a prefix. An error shows when the stream is read.
func createWatch(stream pb.Watch_WatchClient, prefix string) {
	create := &pb.WatchCreateRequest{Key: []byte(prefix), RangeEnd: []byte(clientv3.GetPrefixRangeEnd(prefix))}
	_ = stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}})
}

func (c *client) TagRPC(ctx context.Context, _ *stats.RPCTagInfo) context.Context   { return ctx }
func (c *client) TagConn(ctx context.Context, _ *stats.ConnTagInfo) context.Context { return ctx }

func (c *client) HandleConn(_ context.Context, event stats.ConnStats) {
	if _, isEnd := event.(*stats.ConnEnd); isEnd && !c.uncounted.Load() && c.cuts.Add(-1) < 0 {
		c.cuts.Add(1)
		c.trial.count("disconnection", 1)
	}
}

// particulars are addresses, ids and sizes, which would make each error a kind of its own.
var particulars = regexp.MustCompile(`\b[0-9][0-9a-f.:]*`)

func (c *client) HandleRPC(ctx context.Context, event stats.RPCStats) {
	end, isEnd := event.(*stats.End)
	if !isEnd || end.Error == nil || c.uncounted.Load() {
		return
	}
	failure := status.Convert(end.Error)
	code, text := failure.Code(), failure.Message()
	deadline, hasDeadline := ctx.Deadline()
	// Client, proxy and server each have their own words for a deadline.
	isLate := code == codes.DeadlineExceeded || hasDeadline && time.Now().After(deadline)
	isOwn := ctx.Value(abandoned{}) != nil
	switch {
	case isOwn && (isLate || code == codes.Canceled || strings.HasPrefix(text, "context ")):
	case strings.Contains(text, "use of closed network connection"):
		// Only a cut by the habit causes this.
	case isLate:
		c.trial.count("deadline exceeded", 1)
	default:
		c.trial.count(code.String()+": "+particulars.ReplaceAllString(text, "N"), 1)
	}
}

// count adds errors of a kind.
func (t *trial) count(kind string, errors int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if errors > 0 && !t.ended {
		t.Errors[kind] += errors
	}
}

// call makes a call with a deadline, and counts it if it fails in spite of the client's retries.
func (t *trial) call(timeout time.Duration, call func(context.Context) error) bool {
	ctx, done := context.WithTimeout(t.ctx, timeout)
	defer done()
	err := call(ctx)
	if err != nil {
		t.count("failed call", 1)
	}
	return err == nil
}

// longTimeout is the deadline of calls that are large, or sent by thousands.
func (t *trial) longTimeout() time.Duration {
	return 6 * t.timeout
}

// do is call for an operation on keys.
func (t *trial) do(c *client, timeout time.Duration, op clientv3.Op) (answer clientv3.OpResponse, ok bool) {
	ok = t.call(timeout, func(ctx context.Context) (err error) {
		answer, err = c.Do(ctx, op)
		return err
	})
	return answer, ok
}

// read gets keys, and counts an answer with another number of them.
func (t *trial) read(c *client, timeout time.Duration, keys int, key string, options ...clientv3.OpOption) {
	if answer, ok := t.do(c, timeout, clientv3.OpGet(key, options...)); ok && len(answer.Get().Kvs) != keys {
		t.count("wrong answer", 1)
	}
}
