//go:build linux

// The nodes and the namespace in which a scenario runs.

package main

import (
	"fmt"
	"log"
	"os"
	"path/filepath"
	"strings"
	"time"

	"drystone/load/internal/must"
)

type layout int

const (
	oneNode    layout = iota // with IPv4 and IPv6
	threeNodes               // with IPv4 only, because pods start faster there, which makes restarts harder
	ownNodes                 // the scenario creates them, so it cannot use an existing cluster
)

// realEtcd is the image of etcd itself.
const realEtcd = "localhost/etcd:3.6.0-test"

var namespace string

// image returns the full name of Drystone's image "drystone" or "etcd".
func image(name string) string {
	return sh(`tar -xOf "$WORK"/images/drystone-*-image-$1-*.tar manifest.json | jq -r '.[0].RepoTags[0]'`, name)
}

func tag(image string) string { return image[strings.LastIndex(image, ":")+1:] }

func node(args ...string) (string, error) {
	return run(filepath.Join(repository, "tests/drystone-cluster/node/node.sh"), args...)
}

func prepareCluster(nodes layout) {
	if !*existing {
		createNodes(nodes)
	}
	if nodes != ownNodes {
		apply(suspendPolicy)
	}
}

func createNodes(nodes layout) {
	must.Get(node("reset"))
	must.Do(os.Unsetenv("DUAL_STACK"))
	switch nodes {
	case oneNode:
		log.Print("creating one node")
		must.Do(os.Setenv("DUAL_STACK", "1"))
		must.Get(node("init", tag(image("etcd"))))
	case threeNodes:
		log.Print("creating three nodes")
		must.Get(node("init", tag(image("etcd"))))
		must.Get(node("join", "2"))
		must.Get(node("join", "3"))
	}
}

func saveNodeLogs() {
	sh(`for node in "$WORK"/nodes/n?; do cp -r "$node/root/var/log" "${node##*/}" || true; done`)
}

// enterNamespace creates a namespace, and makes it the default of kubectl and helm in this process.
func enterNamespace(name string) {
	namespace = fmt.Sprint(name, "-", time.Now().Unix()%100_000)

	// The first file selects the context. The credentials stay in the second, outside the logs.
	sh(`kubectl config view --minify -o json |
		jq --arg name $1 '{contexts, "current-context"} | .contexts[0].context.namespace = $name' >context.json`, namespace)
	must.Do(os.Setenv("KUBECONFIG", must.Get(filepath.Abs("context.json"))+":"+os.Getenv("KUBECONFIG")))

	sh(`kubectl create namespace $1
		kubectl label namespace $1 drystone-test=true pod-security.kubernetes.io/enforce=restricted
		kubectl wait --for create serviceaccount/default --timeout 2m`, namespace)
}

func leaveNamespace() {
	sh(`kubectl get pods,pvc,events -o wide >objects.log || true
		for pod in $(kubectl get pods -o name); do
			kubectl logs $pod --all-containers --ignore-errors &>"${pod#*/}.log" || true
		done
		kubectl delete namespace $1 --wait=false`, namespace)
}

func apply(manifest string) { sh(`kubectl apply -f - <<<"$1"`, manifest) }
