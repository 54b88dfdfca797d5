//go:build linux

// Undo checks that every kind that a real kube-apiserver stores is decoded, that one revert from
// the backup brings a deleted namespace back, and that volume claims still bind after a restore, a
// rollback and a recovery. It needs drystone, kube-apiserver and kube-controller-manager in PATH, and
// uses port 31202. After a failure the logs are kept.
package main

import (
	"flag"
	"log"
	"os"
	"slices"
	"strings"
	"time"

	"drystone/load/internal/harness"
	"drystone/load/internal/kube"
	"drystone/load/internal/must"
	"drystone/load/internal/process"
)

var (
	deployments = flag.Int("deployments", 1, "Deployments in the namespace, with six keys each")
	settle      = flag.Duration("settle", 30*time.Second, "how long the objects must stay after the revert")
	only        = flag.String("only", "", "run one check: kinds, revert or claims")
	stop        = flag.Bool("stop-controllers", false, "stop the controllers during the revert; then no object may be replaced")

	// endpoint is the client URL of the first member.
	endpoint    string
	controllers *process.Process
	api         = kube.Server{Port: 31202}
)

func main() {
	flag.DurationVar(&process.Timeout, "timeout", 5*time.Minute, "limit for each wait and command")
	flag.Parse()
	must.Hold(slices.Contains([]string{"", "kinds", "revert", "claims"}, *only), "-only takes kinds, revert or claims")
	must.Hold(*deployments > 0, "-deployments must be at least 1")
	dir := must.Get(os.MkdirTemp("", "drystone-undo-"))
	must.Do(os.Chdir(dir))
	log.Print("logs are in ", dir)
	run("file://" + dir + "/backup")
	must.Do(os.RemoveAll(dir))
	log.Print("passed")
}

func run(backup string) {
	defer process.KillAll()
	cluster := startControlPlane(backup)
	store := cluster.Connect()
	defer store.Close()
	if *only == "" || *only == "kinds" {
		checkKinds(store)
	}
	if *only == "" || *only == "revert" {
		checkRevert(store, backup)
	}
	if *only == "" || *only == "claims" {
		checkClaims(cluster)
	}
}

func startControlPlane(backup string) *harness.Cluster {
	must.Do(os.Mkdir("backup", 0o700))
	flags := []string{"--backup-url=" + backup, "--backup-interval=1s"}
	cluster := harness.Found("drystone", 3, harness.Options{Dir: ".", Flags: flags})
	endpoint = cluster.Members[0].ClientURL
	process.Start("kube-apiserver", "kube-apiserver", append(must.Get(api.Prepare()),
		"--etcd-servers="+strings.Join(cluster.Endpoints(), ","), "--etcd-compaction-interval=0", "--advertise-address=127.0.0.1",
		"--runtime-config=resource.k8s.io/v1beta2=true,storage.k8s.io/v1beta1=true", // 1.34 stores these
		"--endpoint-reconciler-type=none", "--service-cluster-ip-range=10.0.0.0/24")...)
	process.Await(func() error { return api.Call("GET", "/readyz", "", nil) })
	startControllers("controllers")
	awaitNamespace("default")
	return cluster
}

func startControllers(name string) {
	controllers = process.Start(name, "kube-controller-manager", "--kubeconfig="+kube.Config,
		"--leader-elect=false", "--secure-port=0", "--root-ca-file=certs/apiserver.crt",
		"--kube-api-qps=200", "--kube-api-burst=200",
		"--controllers=namespace,garbagecollector,deployment,replicaset,serviceaccount,root-ca-cert-publisher,persistentvolume-binder")
}

// awaitNamespace waits for what the controllers add to each namespace.
func awaitNamespace(name string) {
	for _, path := range []string{"/serviceaccounts/default", "/configmaps/kube-root-ca.crt"} {
		process.Await(func() error { return api.Call("GET", "/api/v1/namespaces/"+name+path, "", nil) })
	}
}

func ctl(args ...string) []byte {
	return must.Get(process.Output("drystone", append(append([]string{"ctl"}, args...), "--endpoints", endpoint)...))
}
