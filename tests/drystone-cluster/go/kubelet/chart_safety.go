//go:build linux

// Checks in which a step fails or an operator errs. None may open the cluster, or cost data or a quorum.

package main

import (
	"log"
	"regexp"
	"strings"

	"drystone/load/internal/must"
)

// checkInstallWithoutPostHooks covers a release whose install timed out, and that no upgrade has completed.
func checkInstallWithoutPostHooks() {
	sh(`kubectl create secret generic f --from-literal password=secret`)
	resume := suspend("f-drystone-2")
	expectError(deploy("f", "auth.rootSecret=f,networkPolicy.external=true", "--wait", "--timeout=5s"), "not ready")
	awaitLog("f-drystone-0", "will not bootstrap a cluster until f-drystone-2")
	resume()
	awaitReady("f-drystone-0")
	expectAuth("f-drystone-0")
	awaitMembers("f", 3)
	must.Get(execIn("f-drystone-0", "etcdctl put kept 1"))
	must.Hold(sh("kubectl get configmap f-drystone-founded --ignore-not-found") == "", "a post hook ran")
	expectError(deploy("f", "clusterDomain=other"), "restore it as a new release")
	expectError(deploy("f", "restore.url=s3://b"), "nothing would be restored")

	log.Print("pod 0 comes back first, without its volume")
	resume = suspend("f-drystone-1", "f-drystone-2")
	wipe("f-drystone-0")
	awaitLog("f-drystone-0", "will not bootstrap a cluster until f-drystone-1")
	expectError(deploy("f", "replicas=1"), "may contain data")
	resume()
	awaitMembers("f", 3, "kept")

	uninstall("f")
	expectError(deploy("f", "replicas=1"), "may contain data")
	expectError(deploy("f", "restore.url=s3://b"), "nothing would be restored")
}

// checkTooFewNodes lowers the size of an install that could not found its cluster. Then it turns on
// authentication in an upgrade whose post hooks never run.
func checkTooFewNodes() {
	// A pod that fits on no node gets no volume either. A suspended pod would get one.
	createClaim("data-g-drystone-1", "unavailable")
	createClaim("data-g-drystone-2", "unavailable")
	expectError(deploy("g", "replicas=3", "--wait", "--timeout=5s"), "not ready")
	awaitLog("g-drystone-0", "will not bootstrap a cluster")
	upgrade := make(chan error)
	go func() { upgrade <- deploy("g", "replicas=1") }()
	await("the hook's advice", func() bool { return strings.Contains(hookLogs("g", "post"), "kubectl delete pod") })
	sh("kubectl delete pod g-drystone-0")
	must.Do(<-upgrade)
	must.Get(execIn("g-drystone-0", "etcdctl put kept 1"))

	sh(`kubectl create secret generic g --from-literal password=secret`)
	resumeFirst := suspend("g-drystone-0")
	await("that no pod is ready", func() bool { return readyPods("g") == "" })
	expectError(deploy("g", "auth.rootSecret=g,networkPolicy.external=true", "--wait", "--timeout=40s"), "not ready")
	resumeFirst()
	awaitReady("g-drystone-0")
	expectAuth("g-drystone-0")
	awaitMembers("g", 1, "kept")
	uninstall("g")
}

func checkRefusedRestart() {
	must.Do(deploy("h", "replicas=3"))
	must.Do(deploy("h", "podLabels.a=b", "--wait"))

	log.Print("a rollback repairs the last pod")
	expectError(deploy("h", "extraArgs={--wrong}", "--wait", "--timeout=30s"), "not ready")
	await("the failed start", func() bool { return strings.Contains(sh("kubectl logs h-drystone-2 || true"), "-wrong") })
	sh("helm rollback h 2 --wait")
	awaitMembers("h", 3)

	log.Print("no pod restarts while an earlier one is down")
	resume := suspend("h-drystone-0")
	before := memberPods("h")
	expectError(deploy("h", "podLabels.a=c"), "pre-upgrade")
	must.Hold(strings.Contains(hookLogs("h", "pre"), "Not serving: h-drystone-0"), "the hook names no pod")
	override := regexp.MustCompile(`allowOutageUntilRevision=\d+`).FindString(hookLogs("h", "pre"))
	must.Hold(override == "allowOutageUntilRevision=6", "the hook advises %v", override)
	must.Hold(memberPods("h") == before, "a pod was replaced")
	expectError(deploy("h", "podLabels.a=c,"+override, "--timeout=20s"), "post-upgrade")
	await("a replaced pod", func() bool { return memberPods("h") != before })
	await("the other pods", func() bool {
		return sh(`kubectl get pod -l app.kubernetes.io/instance=h,app.kubernetes.io/component=member,a=c -o name | wc -l`) == "3"
	})
	awaitReady("h-drystone-1", "h-drystone-2")

	log.Print("the override has expired, and a rollback is refused too")
	before = memberPods("h")
	expectError(deploy("h", "podLabels.a=d,"+override), "pre-upgrade")
	_, err := run("helm", "rollback", "h", "1")
	expectError(err, "h-drystone-pre not ready. status: Failed")
	must.Hold(memberPods("h") == before, "a pod was replaced")
	resume()
	awaitMembers("h", 3)
	sh("helm rollback h 4 --wait")
	must.Do(deploy("h", "replicas=3"))
	uninstall("h")
}

// checkLostPassword covers a rollback across auth.rootSecret, and a Secret with another password.
func checkLostPassword() {
	must.Do(deploy("i", "replicas=3"))
	must.Get(execIn("i-drystone-0", "etcdctl put kept 1"))
	sh(`kubectl create secret generic i --from-literal password=secret
		kubectl create secret generic wrong --from-literal password=wrong`)
	must.Do(deploy("i", "auth.rootSecret=i,networkPolicy.external=true", "--wait"))
	sh("helm rollback i 1 --wait")
	expectAuth("i-drystone-0")
	wipe("i-drystone-1")
	awaitReady("i-drystone-1")
	must.Get(execIn("i-drystone-1", "etcdctl --user root:secret get kept | grep kept"))

	expectError(deploy("i", "replicas=1"), "pre-upgrade")
	expectError(deploy("i", "replicas=5"), "pre-upgrade")
	must.Hold(strings.Contains(hookLogs("i", "pre"), "no root password is configured"), "pre names no cause")
	expectError(deploy("i", "auth.rootSecret=wrong,networkPolicy.external=true", "--wait"), "post-upgrade")
	must.Hold(strings.Contains(hookLogs("i", "post"), "auth.rootSecret is wrong"), "post names no cause")
	must.Do(deploy("i", "auth.rootSecret=i,networkPolicy.external=true", "--wait"))
	awaitMembers("i", 3, "kept")
	uninstall("i")
}

// checkEphemeralRelease also covers what only the scripts can refuse.
func checkEphemeralRelease() {
	must.Do(deploy("k", "replicas=1,storage.ephemeral=true,fullnameOverride=etcd,service.type=NodePort"))
	sh(`kubectl delete pod etcd-0; test -z "$(kubectl get pvc -l app.kubernetes.io/instance=k -o name)"`)
	awaitReady("etcd-0")
	expectError(deploy("k", "storage.ephemeral=false"), "storage cannot be changed")
	for _, name := range []string{"ETCD_FORCE_NEW_CLUSTER", "ETCD_CONFIG_FILE"} {
		_, err := execIn("etcd-0", name+"=true bash /etc/drystone/scripts/member.sh run")
		expectError(err, name+" would")
	}
	uninstall("k")

	createClaim("data-m-drystone-0", defaultClass)
	withVolume("data-m-drystone-0", "kubectl exec volume -- install -D /dev/null data/member/snap/db")
	expectError(deploy("m", "replicas=1", "--wait", "--timeout=5s"), "not ready")
	awaitLog("m-drystone-0", "contains etcd data")
	uninstall("m")
}

// checkUpgradeFromPrevious upgrades a release of chart 0.5.0, keeps its values and its image, and rolls back.
func checkUpgradeFromPrevious() {
	const released = "21423735d3972b0cab21e105e9d4eaff9f06f0c0"
	sh(`git -C "$1" archive $2 deploy | tar -x`, repository, released)
	sh(`kubectl create secret generic l --from-literal password=secret`)
	must.Do(deployChart("deploy/helm/drystone", "l", "auth.rootSecret=l"))
	must.Get(execIn("l-drystone-0", "etcdctl put kept 1"))

	const added = "networkPolicy.external=true,global.imageRegistry=mirror.example"
	resume := suspend("l-drystone-0")
	expectError(deployChart(chart(), "l", added), "pre-upgrade")
	resume()
	awaitMembers("l", 3, "kept")

	before := memberPods("l")
	must.Do(deployChart(chart(), "l", added, "--wait"))
	for _, uid := range strings.Fields(before) {
		must.Hold(!strings.Contains(memberPods("l"), uid), "a pod was not replaced")
	}
	awaitMembers("l", 3, "kept")
	expectAuth("l-drystone-0")
	sh(`kubectl get statefulset l-drystone -o 'jsonpath={..image}' | grep '^localhost/drystone:'
		kubectl get statefulset l-drystone -o 'jsonpath={.spec.minReadySeconds}' | grep -x 35`)
	sh("helm rollback l 1 --wait")
	awaitMembers("l", 3, "kept")
	uninstall("l")
}
