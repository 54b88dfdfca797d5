// Naming calls the service "rust" through etcd's resolver, and copies its instances to the service "go",
// under a read lock. Its partner is tests/drystone-conformance/tests/it/rust_client/naming.rs.
package main

import (
	"context"
	"log"
	"os"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	recipe "go.etcd.io/etcd/client/v3/experimental/recipes"
	"go.etcd.io/etcd/client/v3/naming/endpoints"
	"go.etcd.io/etcd/client/v3/naming/resolver"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Panic(err)
	}
	return value
}

func main() {
	ctx, client := context.Background(), must(clientv3.NewFromURLs(os.Args[1:]))
	lock := recipe.NewRWMutex(must(concurrency.NewSession(client)), "lock")
	must(0, lock.RLock())
	connection := must(grpc.NewClient("etcd:///rust",
		grpc.WithResolvers(must(resolver.NewBuilder(client))),
		grpc.WithTransportCredentials(insecure.NewCredentials())))
	must(pb.NewMaintenanceClient(connection).Status(ctx, &pb.StatusRequest{}))
	for key, instance := range must(must(endpoints.NewManager(client, "rust")).List(ctx)) {
		must(0, must(endpoints.NewManager(client, "go")).AddEndpoint(ctx, "go/"+key, instance))
	}
	must(0, lock.RUnlock())
}
