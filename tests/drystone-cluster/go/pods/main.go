//go:build linux

// Pods writes the objects of `drystone bench pods`: what a real kube-apiserver stores for one running pod
// of each workload in workloads.yaml, and for the lease of their node. It needs drystone, kube-apiserver
// and kube-controller-manager in PATH, and uses port 31302. After a failure the logs are kept.
package main

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"time"

	"drystone/load/internal/harness"
	"drystone/load/internal/kube"
	"drystone/load/internal/must"
	"drystone/load/internal/process"
)

var (
	output = flag.String("o", "../../../crates/tools/drystone-bench/src/pods/objects.pb.gz", "the file to write")
	api    = kube.Server{Port: 31302}
)

type object = map[string]any

func main() {
	flag.DurationVar(&process.Timeout, "timeout", 5*time.Minute, "limit for each wait and command")
	flag.Parse()
	path := must.Get(filepath.Abs(*output))
	dir := must.Get(os.MkdirTemp("", "drystone-pods-"))
	must.Do(os.Chdir(dir))
	log.Print("logs are in ", dir)
	var file bytes.Buffer
	writer := must.Get(gzip.NewWriterLevel(&file, gzip.BestCompression))
	must.Get(writer.Write(run()))
	must.Do(writer.Close())
	must.Do(os.WriteFile(path, file.Bytes(), 0o644))
	must.Do(os.RemoveAll(dir))
	log.Printf("wrote %d bytes to %s", file.Len(), path)
}

// run returns the message Objects of crates/tools/drystone-bench/src/pods/objects.rs.
func run() (objects []byte) {
	defer process.KillAll()
	workloads := readWorkloads()
	cluster := startControlPlane()
	store := cluster.Connect()
	defer store.Close()
	read := func(key string) *template {
		found := must.Get(store.Get(context.Background(), "/registry/"+key)).Kvs
		must.Hold(len(found) == 1, "%v is not stored", key)
		log.Printf("%6d bytes in %s", len(found[0].Value), key)
		return newTemplate(key, found[0].Value)
	}

	registerNode()
	for _, w := range workloads {
		w.create()
	}
	var pods []*pod
	for _, w := range workloads {
		pods = append(pods, schedule(w))
	}
	// The times of an update are told from those of a pod's creation by being later.
	time.Sleep(2 * time.Second)
	started := time.Now()
	for _, p := range pods {
		p.start()
		stored := read("pods/" + p.Metadata.Namespace + "/" + p.Metadata.Name)
		stored.markPod(p, started)
		objects = appendBytes(objects, 1, stored.encode())
	}
	renewLease()
	stored := read("leases/kube-node-lease/" + nodeName)
	stored.markLease(started)
	return appendBytes(objects, 2, stored.encode())
}

func startControlPlane() *harness.Cluster {
	cluster := harness.Found("drystone", 1, harness.Options{Dir: "."})
	endpoint := cluster.Members[0].ClientURL
	process.Start("kube-apiserver", "kube-apiserver", append(must.Get(api.Prepare()),
		"--etcd-servers="+endpoint, "--advertise-address=127.0.0.1", "--disable-admission-plugins=TaintNodesByCondition",
		"--endpoint-reconciler-type=none", "--service-cluster-ip-range=10.0.0.0/24")...)
	process.Await(func() error { return api.Call("GET", "/readyz", "", nil) })
	process.Start("controllers", "kube-controller-manager", "--kubeconfig="+kube.Config,
		"--leader-elect=false", "--secure-port=0", "--controllers=deployment,replicaset,statefulset,daemonset,job")
	return cluster
}

func send(method, path string, body object, answer any) {
	if err := api.Call(method, path, string(must.Get(json.Marshal(body))), answer); err != nil {
		log.Panic(fmt.Errorf("%s %s: %w", method, path, err))
	}
}
