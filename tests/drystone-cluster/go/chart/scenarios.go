//go:build linux

package main

import (
	"fmt"
	"log"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"drystone/load/internal/must"
)

const sharedVolume = "extraVolumes[0].name=shared,extraVolumes[0].persistentVolumeClaim.claimName=shared," +
	"extraVolumeMounts[0].name=shared,extraVolumeMounts[0].mountPath=/shared,"

// checkFailedInstall follows the hook's advice, and covers the hook's metadata and changes of storage.
func checkFailedInstall() {
	const values = `storage.size=1.5Gi,podAnnotations.a=b,podLabels.c=d,podLabels.app\.kubernetes\.io/component=member,`
	expectError(deploy("e", values+"extraArgs={--wrong}", "--timeout=5s"), "post-install")
	await("the hook's labels and annotations", func() bool {
		return sh(`kubectl get pod -l c=d,app.kubernetes.io/component=hook -o 'jsonpath={..annotations.a}'`) == "b"
	})
	expectError(deploy("e", values+"storage.size=20Gi"), "storage is fixed")
	expectError(deploy("e", values+"storage.className=other"), "storage is fixed")
	upgrade := make(chan error)
	go func() { upgrade <- deploy("e", values+"extraArgs={--log-level=info}") }()
	var advice string
	await("the advice of the upgrade's hook", func() bool {
		advice = sh(`grep -h -m1 'kubectl delete' e-drystone-post-*.log | tail -n +2`)
		return advice != ""
	})
	sh(advice)
	must.Do(<-upgrade)
	awaitMembers("e", 3)
	sh("helm uninstall e")
}

// checkSecureRelease covers IPv6, TLS, authentication, monitoring, backup and restore.
func checkSecureRelease() {
	useIPv6.Store(true)
	defer useIPv6.Store(false)
	const archive = "file:///shared/a:$(POD)"
	const common = "service.ipFamilies={IPv6},auth.rootSecret=root," + sharedVolume
	sh(`kubectl create secret generic root --from-literal 'password=-a b:"$(c)'
		kubectl create secret generic key --from-literal key=$(openssl rand -hex 32)`)
	go issueCertificate("b-drystone-server")
	go issueCertificate("b-drystone-peer")
	must.Do(deploy("b", common+"tls.issuerRef.name=ca,networkPolicy.enabled=true,monitoring.alerts=true,"+
		"monitoring.serviceMonitor=true,monitoring.dashboard=true,monitoring.labels.release=p,"+
		"backup.keySecret=key,backup.url="+archive))
	sh(`kubectl get prometheusrule b-drystone -o yaml | grep 'job="default/b-drystone"'`)
	must.Get(execIn("b-drystone-1", "etcdctl put kept 1; etcdctl snapshot save /shared/b.db"))
	_, err := execIn("b-drystone-1", "unset ETCDCTL_USER ETCDCTL_PASSWORD; etcdctl get kept")
	expectError(err, "permission denied")
	expectError(deploy("b", "clusterDomain=other"), "restore it as a new release")
	wipe("b-drystone-1")
	awaitMembers("b", 3, "kept")
	must.Do(deploy("b", "replicas=2"))
	awaitMembers("b", 2, "kept")
	sh(`helm uninstall b; test -d 'volumes/shared/a:$(POD)'`)

	const domain = ".default.svc.cluster.local"
	createCertificate("given", "given", "c-drystone"+domain, "*.c-drystone-peers"+domain)
	must.Do(deploy("c", common+"tls.serverSecret=given,tls.peerSecret=given,tls.clientCertAuth=false,"+
		"restore.args={--bump-revision=1000,--mark-compacted},restore.keySecret=key,restore.url="+archive))
	awaitMembers("c", 3, "kept")
	must.Get(execIn("c-drystone-0", "etcdctl put later 1"))
	wipe("c-drystone-0")
	awaitMembers("c", 3, "kept", "later")
	must.Do(deploy("c", "monitoring.dashboard=true"))
	expectError(deploy("c", "restore.args={--to-revision=2}"), "nothing would be restored")
	must.Do(deploy("d", common+"replicas=1,restore.snapshot=/shared/b.db"))
	awaitMembers("d", 1, "kept")
	sh(`helm uninstall c d; kubectl delete pvc data-d-drystone-0`)
	expectError(deploy("d", "replicas=1"), "delete the ConfigMap")
}

func checkScaling() {
	must.Do(deploy("a", "replicas=3", "--wait"))
	stopWriter := startWriter("a-drystone-0")
	for _, replicas := range []int{1, 7, 1, 3} {
		// The last pod leads, so that a scale-down removes the leader.
		must.Get(execIn("a-drystone-0", `list=$(etcdctl member list | tr -d " " | sort -t, -k3)
			ETCDCTL_ENDPOINTS=$(cut -d, -f5 <<< $list | paste -sd,)
			etcdctl move-leader $(tail -1 <<< $list | cut -d, -f1)`))
		must.Do(deploy("a", fmt.Sprint("replicas=", replicas)))
		awaitMembers("a", replicas)
	}
	keys := stopWriter()

	log.Print("pod 0 loses its volume while the others are down")
	resume := suspend("a-drystone-1", "a-drystone-2")
	wipe("a-drystone-0")
	awaitLog("a-drystone-0", "waits for a quorum")
	resume()
	awaitMembers("a", 3, keys...)

	log.Print("a pod gets the volume of another cluster")
	must.Do(deploy("other", "replicas=1"))
	uninstall("other")
	resume = suspend("a-drystone-2")
	sh("cd volumes; rm -r data-a-drystone-2; mv data-other-drystone-0 data-a-drystone-2")
	resume()
	awaitLog("a-drystone-2", "Either may be the only copy of your data, so delete nothing yet")
	wipe("a-drystone-2")
	awaitMembers("a", 3, keys...)

	log.Print("a scale-down needs the members that stay, and not those that go")
	resume = suspend("a-drystone-0")
	expectError(deploy("a", "replicas=1", "--timeout=15s"), "pre-upgrade")
	must.Hold(must.Get(execIn("a-drystone-1", "etcdctl member list | wc -l")) == "3", "a member was removed")
	// The Job outlasts helm and removes two members. Their pods join again at the next upgrade.
	resume()
	awaitMembers("a", 1, keys...)
	must.Do(deploy("a", "replicas=3"))
	resume = suspend("a-drystone-2")
	must.Do(deploy("a", "replicas=1"))
	resume()
	sh("helm rollback a")
	awaitMembers("a", 3, keys...)

	must.Do(deploy("a", "autoCompaction.mode=revision,autoCompaction.retention=10000000", "--wait"))
	uninstall("a")
	expectError(deploy("a", "replicas=1"), "have 3 members")
	must.Do(deploy("a", "replicas=3"))
	awaitMembers("a", 3, keys...)
}

func deploy(release, values string, flags ...string) error {
	return deployChart(chart(), release, values, flags...)
}

func deployChart(chart, release, values string, flags ...string) error {
	log.Print("release ", release, ": ", values)
	args := []string{"upgrade", "--install", "--reuse-values", "--timeout=3m", release, chart,
		"--set", "image.repository=drystone," + values}
	_, err := output(exec.Command("helm", append(args, flags...)...))
	return err
}

func uninstall(release string) {
	sh(`helm uninstall "$1"`, release)
	await("the end of the pods", func() bool {
		return sh(`kubectl get pod -o name -l app.kubernetes.io/component=member,app.kubernetes.io/instance=$1`, release) == ""
	})
}

func expectError(err error, message string) {
	must.Hold(err != nil && strings.Contains(err.Error(), message), "expected %v, got %v", message, err)
}

func awaitLog(name, text string) {
	await(text, func() bool { return strings.Contains(sh("tail -3 $1.log || true", name), text) })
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
			time.Sleep(200 * time.Millisecond)
		}
		log.Print(len(keys), " of ", n, " writes were acknowledged")
		result <- keys
	}()
	return func() []string { isStopped.Store(true); return <-result }
}

// suspend deletes pods, and keeps them down until the returned function is called.
func suspend(names ...string) func() {
	for _, name := range names {
		unscheduled.Store(name, true)
	}
	sh(`kubectl delete pod --ignore-not-found --timeout=1m "$@"`, names...)
	return func() {
		for _, name := range names {
			unscheduled.Delete(name)
		}
	}
}

func wipe(name string) {
	resume := suspend(name)
	must.Do(os.RemoveAll("volumes/data-" + name))
	resume()
}

// issueCertificate does cert-manager's work for one Certificate.
func issueCertificate(name string) {
	var c struct {
		Spec struct {
			SecretName, CommonName string
			DNSNames               []string
		}
	}
	await(name, func() bool {
		return api("GET", "/apis/cert-manager.io/v1/namespaces/default/certificates/"+name, "", &c)
	})
	createCertificate(c.Spec.SecretName, c.Spec.CommonName, c.Spec.DNSNames...)
}

func createCertificate(secret, commonName string, hosts ...string) {
	sh(`openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=$2 -keyout $1.key \
			-out $1.crt -CA ca.crt -CAkey ca.key -addext basicConstraints=CA:false -addext "subjectAltName=DNS:$3"
		kubectl create secret generic $1 --from-file tls.crt=$1.crt,tls.key=$1.key,ca.crt`,
		secret, commonName, strings.Join(hosts, ",DNS:"))
}
