//go:build linux

package main

import (
	"context"
	"fmt"
	"math"
	"sync/atomic"
	"time"

	"drystone/load/internal/must"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
)

// A load prints these when it is set up, and once its steps succeed.
const (
	loadReady    = "the load is ready"
	loadProgress = "steps completed"
)

// loadStep is what a worker repeats. It may fail, because the server may refuse a tenant that is over its share.
type loadStep func(ctx context.Context) error

// loads are the ways in which the tenant "loud", with default limits, competes for shared resources.
var loads = []struct {
	name    string
	workers int
	prepare func(endpoint string) loadStep
}{
	{"watchers", 10, prepareWatchers},
	{"compactions", 8, prepareCompactions},
	{"deletes", 1, prepareDeletes},
	{"small-reads", 256, prepareSmallReads},
	{"connections", 16, prepareConnections},
	{"logins", 64, prepareLogins},
	{"hung-lists", 1, prepareHungLists},
}

// runLoad runs until it is killed.
func runLoad(name, endpoint string) {
	var steps []loadStep
	for _, load := range loads {
		if load.name == name {
			for range load.workers {
				steps = append(steps, load.prepare(endpoint))
			}
		}
	}
	must.Hold(len(steps) > 0, "there is no load %q", name)

	var completed, failed atomic.Int64
	for _, step := range steps {
		go func() {
			for {
				if err := step(context.Background()); err == nil {
					completed.Add(1)
				} else if failed.Add(1) == 1 {
					fmt.Println("first error:", err)
				}
			}
		}()
	}
	fmt.Println(loadReady)
	for range time.Tick(time.Second) {
		if completed.Load() > 0 {
			fmt.Printf("%d %s, %d failed\n", completed.Load(), loadProgress, failed.Load())
		}
	}
}

// dial returns a connection without clientv3's retries and buffering.
func dial(endpoint string, options ...grpc.DialOption) *grpc.ClientConn {
	secure := grpc.WithTransportCredentials(credentials.NewTLS(clientTLS("loud")))
	return must.Get(grpc.NewClient(hostPort(endpoint), append(options, secure)...))
}

func readOneKey(ctx context.Context, conn *grpc.ClientConn) error {
	_, err := pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{Key: []byte("listed/0")})
	return err
}

// prepareWatchers adds 1,000 watchers and 50 writes per second to one prefix.
func prepareWatchers(endpoint string) loadStep {
	conn := dial(endpoint)
	stream := must.Get(pb.NewWatchClient(conn).Watch(context.Background(), grpc.MaxCallRecvMsgSize(math.MaxInt32)))
	create := &pb.WatchCreateRequest{Key: []byte("watched/"), RangeEnd: []byte("watched0")}
	for range 10 {
		for range 100 {
			must.Do(stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}))
		}
		for range 100 {
			response := must.Get(stream.Recv())
			must.Hold(response.Created && !response.Canceled, "a watch was refused: %v", response)
		}
	}
	go func() {
		for {
			must.Get(stream.Recv())
		}
	}()

	ticks := time.Tick(time.Second / 50)
	return func(ctx context.Context) error {
		<-ticks
		_, err := pb.NewKVClient(conn).Put(ctx, &pb.PutRequest{Key: []byte("watched/key")})
		return err
	}
}

func prepareCompactions(endpoint string) loadStep {
	client := connect("loud", endpoint)
	return func(ctx context.Context) error {
		put, err := client.Put(ctx, "compacted", "")
		if err == nil {
			_, err = client.Compact(ctx, put.Header.Revision)
		}
		return err
	}
}

// prepareDeletes deletes all bulk keys with one request, and writes them again.
func prepareDeletes(endpoint string) loadStep {
	client := connect("loud", endpoint)
	isEmpty := false
	return func(ctx context.Context) error {
		if isEmpty {
			putKeys(client, "bulk/", *keyCount, "x")
		} else {
			time.Sleep(time.Second) // so that the first delete is measured too
		}
		_, err := client.Delete(ctx, "bulk/", clientv3.WithPrefix())
		isEmpty = true
		return err
	}
}

func prepareSmallReads(endpoint string) loadStep {
	conn := dial(endpoint)
	return func(ctx context.Context) error { return readOneKey(ctx, conn) }
}

// prepareConnections keeps opening connections, and leaves the latest 200 open.
func prepareConnections(endpoint string) loadStep {
	open := make(chan *grpc.ClientConn, 200)
	return func(ctx context.Context) error {
		if len(open) == cap(open) {
			(<-open).Close()
		}
		conn := dial(endpoint)
		open <- conn
		return readOneKey(ctx, conn)
	}
}

func prepareLogins(endpoint string) loadStep {
	auth := pb.NewAuthClient(dial(endpoint))
	return func(ctx context.Context) error {
		_, err := auth.Authenticate(ctx, &pb.AuthenticateRequest{Name: "loud", Password: password})
		return err
	}
}

// prepareHungLists requests 3 MB on as many connections as three API servers have, and reads no response.
func prepareHungLists(endpoint string) loadStep {
	const connections, listMB, defaultRateMB = 3 * watchesPerTenant, 3, 25
	for range connections {
		conn := dial(endpoint, grpc.WithStaticStreamWindowSize(64<<10))
		stream := must.Get(conn.NewStream(context.Background(), &grpc.StreamDesc{}, "/etcdserverpb.KV/Range"))
		must.Do(stream.SendMsg(&pb.RangeRequest{Key: []byte("listed/"), RangeEnd: []byte("listed0")}))
		// At this pace, the read rate lets each list begin.
		time.Sleep(time.Second * listMB / defaultRateMB)
	}
	return func(context.Context) error {
		time.Sleep(time.Second)
		return nil
	}
}
