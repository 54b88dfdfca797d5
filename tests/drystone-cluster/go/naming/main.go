// Naming calls the service "rust" through etcd's resolver, and copies its instances to the service "go",
// under a read lock. Its partner is tests/drystone-conformance/tests/it/rust_client/naming.rs.
package main

import (
	"context"
	"os"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	recipe "go.etcd.io/etcd/client/v3/experimental/recipes"
	"go.etcd.io/etcd/client/v3/naming/endpoints"
	"go.etcd.io/etcd/client/v3/naming/resolver"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"drystone/load/internal/must"
)

func main() {
	ctx, client := context.Background(), must.Get(clientv3.NewFromURLs(os.Args[1:]))
	lock := recipe.NewRWMutex(must.Get(concurrency.NewSession(client)), "lock")
	must.Do(lock.RLock())
	connection := must.Get(grpc.NewClient("etcd:///rust",
		grpc.WithResolvers(must.Get(resolver.NewBuilder(client))),
		grpc.WithTransportCredentials(insecure.NewCredentials())))
	must.Get(pb.NewMaintenanceClient(connection).Status(ctx, &pb.StatusRequest{}))
	for key, instance := range must.Get(must.Get(endpoints.NewManager(client, "rust")).List(ctx)) {
		must.Do(must.Get(endpoints.NewManager(client, "go")).AddEndpoint(ctx, "go/"+key, instance))
	}
	must.Do(lock.RUnlock())
}
