//go:build linux

// Steps that the chart's scenarios share.

package main

import (
	"encoding/json"
	"fmt"
	"log"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"drystone/load/internal/must"
)

func chart() string { return filepath.Join(repository, "deploy/helm/drystone") }

func imageValues() string {
	return "image.repository=localhost/drystone,image.tag=" + tag(image("drystone")) + ","
}

// deploy installs or upgrades a release that fits on one small node, and restarts without pauses.
func deploy(release, values string, flags ...string) error {
	return deployChart(chart(), release, "minReadySeconds=0,"+values, flags...)
}

func deployChart(chart, release, values string, flags ...string) error {
	log.Print("release ", release, ": ", values)
	args := []string{"upgrade", "--install", "--reuse-values", "--timeout=8m", release, chart,
		"--set", imageValues() + "antiAffinity=preferred,resources.requests.cpu=20m," + values}
	_, err := run("helm", append(args, flags...)...)
	return err
}

func uninstall(release string) {
	sh(`helm uninstall "$1"`, release)
	await("the end of the pods", func() bool {
		return sh(`kubectl get pod -o name -l app.kubernetes.io/component=member,app.kubernetes.io/instance=$1`, release) == ""
	})
}

// awaitMembers waits until each pod sees exactly so many voters, and checks that it has the keys.
func awaitMembers(release string, count int, keys ...string) {
	for n := range count {
		name := fmt.Sprint(release, "-drystone-", n)
		await(name, func() bool {
			list, _ := execIn(name, "etcdctl member list")
			return strings.Count(list, ", false") == count && !strings.Contains(list, ", true")
		})
		found := strings.Fields(must.Get(execIn(name, "etcdctl get '' --prefix --keys-only")))
		for _, key := range keys {
			must.Hold(slices.Contains(found, key), "%v lacks %v", name, key)
		}
	}
}

// startWriter writes until the returned function is called, which gives the acknowledged keys.
func startWriter(name string) func() []string {
	var isStopped atomic.Bool
	result := make(chan []string)
	go func() {
		var keys []string
		n, last := 0, time.Now()
		for ; !isStopped.Load(); n++ {
			if _, err := execIn(name, fmt.Sprint("etcdctl put ", n, " v")); err == nil {
				keys, last = append(keys, fmt.Sprint(n)), time.Now()
			}
			must.Hold(time.Since(last) < 10*time.Second, "no write for ten seconds")
			time.Sleep(time.Second)
		}
		log.Print(len(keys), " of ", n, " writes were acknowledged")
		result <- keys
	}()
	return func() []string { isStopped.Store(true); return <-result }
}

// issueCertificate does cert-manager's work for one Certificate.
func issueCertificate(name string) {
	var c struct {
		Spec struct {
			SecretName, CommonName string
			DNSNames               []string
		}
	}
	sh(`kubectl wait --for create certificate/$1 --timeout 8m`, name)
	must.Do(json.Unmarshal([]byte(sh(`kubectl get certificate $1 -o json`, name)), &c))
	createCertificate(c.Spec.SecretName, c.Spec.CommonName, c.Spec.DNSNames...)
}

func createCertificate(secret, commonName string, hosts ...string) {
	sh(`openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=$2 -keyout $1.key \
			-out $1.crt -CA ca.crt -CAkey ca.key -addext basicConstraints=CA:false -addext "subjectAltName=DNS:$3"
		kubectl create secret generic $1 --from-file tls.crt=$1.crt,tls.key=$1.key,ca.crt`,
		secret, commonName, strings.Join(hosts, ",DNS:"))
}

func expectAuth(name string) {
	_, err := execIn(name, "unset ETCDCTL_USER ETCDCTL_PASSWORD; etcdctl put anyone wrote")
	expectError(err, "user name is empty")
}

// memberPods returns the ids of a release's pods.
func memberPods(release string) string {
	return sh(`kubectl get pod -l app.kubernetes.io/component=member,app.kubernetes.io/instance=$1 \
		-o 'jsonpath={.items[*].metadata.uid}'`, release)
}

// readyPods returns the StatefulSet's count, which is empty for none.
func readyPods(release string) string {
	return sh(`kubectl get statefulset $1-drystone -o 'jsonpath={.status.readyReplicas}'`, release)
}

// hookJob returns the id of a hook's latest Job, which is empty if there is none.
func hookJob(release, step string) string {
	return sh(`kubectl get job $1-drystone-$2 --ignore-not-found -o 'jsonpath={.metadata.uid}'`, release, step)
}

func hookLogs(release, step string) string {
	return sh(`kubectl logs -l batch.kubernetes.io/controller-uid=$1 --tail=-1 || true`, hookJob(release, step))
}
