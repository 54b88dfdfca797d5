//go:build linux

// Rolling restarts and node drains, while clients hold leases and write.

package main

import (
	_ "embed"
	"encoding/json"
	"fmt"
	"log"
	"strings"
	"time"

	"drystone/load/internal/must"
	"drystone/load/internal/process"
)

//go:embed statefulset.yaml
var plainManifest string

const (
	// dnsCacheTime is a little longer than CoreDNS keeps a pod's old address.
	dnsCacheTime = 32 * time.Second
	// pauseMax allows for one request that times out, and an election.
	pauseMax = 8 * time.Second
)

// The install functions create a StatefulSet and a Service, both named etcd.

func installChart() {
	sh(`helm install etcd "$1" --wait --timeout 8m --set "$2"`, chart(), imageValues()+"fullnameOverride=etcd,podLabels.app=etcd")
}

func installPlain() {
	installStatefulSet(image("etcd"), "{httpGet: {path: /readyz, port: 2379}, periodSeconds: 1, timeoutSeconds: 5}")
}

func installStatefulSet(image, probe string) {
	sh(`kubectl label namespace $1 --overwrite pod-security.kubernetes.io/enforce=baseline`, namespace)
	apply(strings.NewReplacer("IMAGE", image, "PROBE", probe).Replace(plainManifest))
	awaitReady("etcd-0", "etcd-1", "etcd-2")
}

func checkRestarts(install func()) {
	install()
	startWorkload()

	for n := 1; n <= *restarts; n++ {
		followLogs(n)
		start := time.Now()
		sh(`kubectl rollout restart statefulset etcd; kubectl rollout status statefulset etcd --timeout 8m`)
		perPod := time.Since(start).Seconds() / 3

		time.Sleep(dnsCacheTime)
		checkWorkload(fmt.Sprintf("restart %d, %.1f s per pod", n, perPod))
	}
}

// checkDrain drains each member's node as soon as the disruption budget allows it. Evictions ignore
// minReadySeconds, so only readiness protects the quorum.
func checkDrain() {
	installChart()
	startWorkload()
	followLogs(1)

	for _, name := range strings.Fields(sh(`kubectl get pod etcd-{0,1,2} -o 'jsonpath={..nodeName}'`)) {
		log.Print("draining ", name)
		// The selector spares the workload, and pods that are not this scenario's.
		sh(`trap 'kubectl uncordon $1' EXIT
			kubectl label pod etcd-{0,1,2} drain=$2 --overwrite
			kubectl drain $1 --pod-selector drain=$2 --delete-emptydir-data --timeout 8m
			kubectl wait --for create pod/etcd-{0,1,2}`, name, namespace)
	}

	awaitReady("etcd-0", "etcd-1", "etcd-2")
	time.Sleep(dnsCacheTime)
	checkWorkload("three drains")
}

// followLogs saves the logs of the current pods, which Kubernetes deletes with them.
func followLogs(round int) {
	for _, pod := range []string{"etcd-0", "etcd-1", "etcd-2"} {
		process.Start(fmt.Sprint(pod, "-before-", round), "kubectl", "logs", "--follow", pod)
	}
}

func startWorkload() {
	apply(`
apiVersion: v1
kind: Pod
metadata: {name: workload}
spec:
  restartPolicy: Never
  containers:
    - name: workload
      image: localhost/workload:test
      command: [workload, "etcd:2379"]
      resources: {requests: {cpu: 100m}}
      readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 2}
      securityContext: ` + restricted)
	awaitReady("workload")
}

// workloadReport has the totals since the workload started.
type workloadReport struct {
	Leases, LostLeases, Writes, FailedWrites, LostWrites int
	LongestPause                                         time.Duration
}

// checkWrites fails if an acknowledged write is missing.
func checkWrites(step string) (report workloadReport) {
	text := sh(`kubectl get --raw /api/v1/namespaces/$1/pods/workload:8080/proxy/`, namespace)
	must.Do(json.Unmarshal([]byte(text), &report))
	log.Printf("%s: %+v", step, report)
	must.Hold(report.Writes > 0 && report.LostWrites == 0, "%d of %d writes were lost", report.LostWrites, report.Writes)
	return report
}

// checkWorkload also fails if the clients saw an outage.
func checkWorkload(step string) {
	report := checkWrites(step)
	must.Hold(report.Leases > 0 && report.LostLeases == 0, "%d of %d leases were lost", report.LostLeases, report.Leases)
	must.Hold(report.LongestPause < pauseMax, "a client could not write for %v", report.LongestPause)
}
