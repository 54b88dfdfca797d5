// grpc-go, through etcd's client. See the script drystone-conformance/interop/run.
package main

import (
	"context"
	"log"
	"os"
	"strings"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"

	"drystone/load/internal/must"
)

func main() {
	ctx, config := context.Background(), clientv3.Config{Endpoints: os.Args[1:2]}
	if len(os.Args) > 2 {
		files := transport.TLSInfo{TrustedCAFile: os.Args[2], CertFile: os.Args[3], KeyFile: os.Args[4]}
		config.TLS = must.Get(files.ClientConfig())
	}
	client := must.Get(clientv3.New(config))
	events := client.Watch(ctx, "k", clientv3.WithCreatedNotify())
	<-events
	for _, length := range []int{5, 20_000, 1_000_000} {
		value := strings.Repeat("g", length)
		must.Get(client.Put(ctx, "k", value))
		read, event := must.Get(client.Get(ctx, "k")).Kvs[0], (<-events).Events[0].Kv
		if string(read.Value) != value || string(event.Value) != value {
			log.Fatalf("a value of %d bytes came back changed", length)
		}
		if ttl := must.Get(client.KeepAliveOnce(ctx, 7)).TTL; ttl != 100 {
			log.Fatalf("the lease has a TTL of %d", ttl)
		}
	}
}
