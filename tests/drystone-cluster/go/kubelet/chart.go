//go:build linux

package main

import (
	"fmt"
	"log"
	"regexp"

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
	expectError(deploy("e", values+"storage.size=20Gi"), "storage cannot be changed")
	expectError(deploy("e", values+"storage.className=other"), "storage cannot be changed")
	installHook := hookJob("e", "post")
	upgrade := make(chan error)
	go func() { upgrade <- deploy("e", values+"extraArgs={--log-level=info}") }()
	await("the upgrade's hook", func() bool { return hookJob("e", "post") != installHook })
	var advice string
	await("the advice of the upgrade's hook", func() bool {
		advice = regexp.MustCompile("kubectl delete .*").FindString(hookLogs("e", "post"))
		return advice != ""
	})
	sh(advice)
	must.Do(<-upgrade)
	awaitMembers("e", 3)
	sh("helm uninstall e")
}

// checkSecureRelease covers IPv6, TLS, authentication, monitoring, backup and restore.
func checkSecureRelease() {
	sh(`for file in "$WORK"/crds/*; do kubectl get -f "$file" || kubectl create -f "$file"; done
		kubectl wait --for condition=Established -f "$WORK/crds"
		openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=ca -keyout ca.key -out ca.crt`)
	createClaim("shared", defaultClass)

	const archive = "file:///shared/a:$(POD)"
	const common = "service.ipFamilies={IPv6},auth.rootSecret=root,networkPolicy.external=true," + sharedVolume
	sh(`kubectl create secret generic root --from-literal 'password=-a b:"$(c)'
		kubectl create secret generic key --from-literal key=$(openssl rand -hex 32)`)
	go issueCertificate("b-drystone-server")
	go issueCertificate("b-drystone-peer")
	must.Do(deploy("b", common+"tls.issuerRef.name=ca,networkPolicy.enabled=true,monitoring.alerts=true,"+
		"monitoring.serviceMonitor=true,monitoring.dashboard=true,monitoring.labels.release=p,"+
		"backup.keySecret=key,backup.url="+archive))
	sh(`kubectl get prometheusrule b-drystone -o yaml | grep "job=\"$1/b-drystone\""`, namespace)
	must.Get(execIn("b-drystone-1", "etcdctl put kept 1; etcdctl snapshot save /shared/b.db"))
	_, err := execIn("b-drystone-1", "unset ETCDCTL_USER ETCDCTL_PASSWORD; etcdctl get kept")
	expectError(err, "permission denied")
	expectError(deploy("b", "clusterDomain=other"), "restore it as a new release")
	wipe("b-drystone-1")
	awaitMembers("b", 3, "kept")
	must.Do(deploy("b", "replicas=2"))
	awaitMembers("b", 2, "kept")
	must.Get(execIn("b-drystone-0", `test -d '/shared/a:$(POD)'`))
	uninstall("b")

	domain := "." + namespace + ".svc.cluster.local"
	createCertificate("given", "given", "c-drystone"+domain, "*.c-drystone-peers"+domain)
	// The same CA, in a file that differs.
	sh(`{ echo subject=ca; cat ca.crt; } > peer-ca.crt
		kubectl create secret generic given-peer --from-file tls.crt=given.crt,tls.key=given.key,ca.crt=peer-ca.crt`)
	must.Do(deploy("c", common+"tls.serverSecret=given,tls.peerSecret=given-peer,tls.clientCertAuth=false,"+
		"restore.args={--bump-revision=1000,--mark-compacted},restore.keySecret=key,restore.url="+archive))
	awaitMembers("c", 3, "kept")
	must.Get(execIn("c-drystone-0", `grep -qsa 'peer-cert-allowed-hostnam[e]=c-drystone-0' /proc/[0-9]*/cmdline`))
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
	awaitLog("a-drystone-0", "waiting for the other members to form a quorum")
	resume()
	awaitMembers("a", 3, keys...)

	log.Print("a pod gets the volume of another cluster")
	must.Do(deploy("other", "replicas=1"))
	uninstall("other")
	resume = suspend("a-drystone-2")
	withVolume("data-other-drystone-0", "kubectl exec volume -- tar -cS data >other.tar")
	withVolume("data-a-drystone-2", "kubectl exec -i volume -- sh -c 'rm -r data && tar -x' <other.tar; rm other.tar")
	resume()
	awaitLog("a-drystone-2", "Do not delete anything yet, because either cluster may hold the only copy of your data")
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
	expectError(deploy("a", "replicas=1"), "a cluster with 3 members")
	must.Do(deploy("a", "replicas=3"))
	awaitMembers("a", 3, keys...)
}
