//go:build linux

// Recovery of a release that has lost its quorum for good.

package main

import (
	"log"
	"strings"

	"drystone/load/internal/must"
)

// checkRecovery follows the README after the loss of three members out of five. Two of them have lost
// their volumes, and the third returns later with its data.
func checkRecovery() {
	const dataDir = " --data-dir /var/lib/drystone/data"
	const recoverCluster = "drystone utl recover" + dataDir
	sh(`kubectl create secret generic root --from-literal password=secret`)
	must.Do(deploy("r", "replicas=5,auth.rootSecret=root,networkPolicy.external=true"))
	must.Get(execIn("r-drystone-1", "etcdctl put kept 1"))
	awaitMembers("r", 5, "kept")
	_, err := execIn("r-drystone-1", recoverCluster+" --yes")
	expectError(err, "has a quorum")

	log.Print("the survivors miss a write, and restart without a quorum")
	best, other := "r-drystone-1", "r-drystone-2"
	resumeSurvivors := suspend(best, other)
	pod := terminal(func(commands string) (string, error) { return execIn("r-drystone-0", commands) })
	pod.await("etcdctl get kept")
	lostRevision := sh(`jq .header.revision <<<"$1"`, pod.do("etcdctl put lost 1 --write-out json"))
	resumeLast := suspend("r-drystone-4")
	resumeEmpty := suspend("r-drystone-0", "r-drystone-3")
	deleteVolume("r-drystone-0")
	deleteVolume("r-drystone-3")
	resumeEmpty()
	resumeSurvivors()
	awaitLog("r-drystone-0", "waiting for the other members to form a quorum")
	await("a plan that compares both survivors", func() bool {
		best, other = other, best
		plan, err := execIn(best, recoverCluster+" --dry-run")
		return err == nil && strings.Contains(plan, other+": running")
	})
	_, err = execIn(best, "drystone ctl cluster status"+dataDir)
	expectError(err, "the cluster has no quorum")

	log.Print("\n", must.Get(execIn(best, recoverCluster+" --yes")))
	must.Get(execIn(best, "etcdctl put later 1"))
	awaitReady("r-drystone-0", "r-drystone-3")

	log.Print("the pods with old data set it aside, and join")
	sh("kubectl delete pod $1", other)
	resumeLast()
	awaitMembers("r", 5, "kept", "later")
	for _, name := range []string{other, "r-drystone-4"} {
		must.Get(execIn(name, "drystone utl verify --data-dir /var/lib/drystone/removed"))
		must.Hold(must.Get(execIn(name, "etcdctl get lost")) == "", "%v serves its old data", name)
	}
	expectAuth(best)
	pod.await("drystone ctl cluster status")

	log.Print("a client that has seen the lost write is told to relist")
	_, err = pod("timeout 30 etcdctl watch lost --rev $((" + lostRevision + " + 1))")
	expectError(err, "required revision has been compacted")
	uninstall("r")
}

// checkStoppedMember follows the README to export the data of a stopped member, and then tries upgrades that the
// chart must refuse.
func checkStoppedMember() {
	must.Do(deploy("j", "replicas=3"))
	must.Get(execIn("j-drystone-1", "etcdctl put kept 1"))
	sh(`kubectl create configmap j-drystone-stopped --from-literal pods=j-drystone-1; kubectl delete pod j-drystone-1`)
	awaitLog("j-drystone-1", "stays stopped")
	must.Get(execInPrepare("j-drystone-1", "drystone utl export /tmp/saved.db --data-dir /var/lib/drystone/data"))
	sh("kubectl delete configmap/j-drystone-stopped pod/j-drystone-1")
	awaitMembers("j", 3, "kept")

	expectError(deploy("j", "fullnameOverride=etcd"), "the name cannot be changed")
	expectError(deploy("j", "restore.url=s3://b"), "nothing would be restored")
	uninstall("j")
	expectError(deploy("j", "restore.url=s3://b"), "nothing would be restored")
}
