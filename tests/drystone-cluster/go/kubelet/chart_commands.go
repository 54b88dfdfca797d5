//go:build linux

package main

import (
	"log"
	"strings"

	"drystone/load/internal/must"
)

// checkOperatorCommands runs the README's commands in a release with authentication and an encrypted backup.
func checkOperatorCommands() {
	pod := terminal(func(commands string) (string, error) { return execIn("o-drystone-1", commands) })
	createClaim("shared", defaultClass)
	sh(`kubectl create secret generic root --from-literal password=secret
		kubectl create secret generic key --from-literal key=$(openssl rand -hex 32)`)
	must.Do(deploy("o", sharedVolume+"auth.rootSecret=root,networkPolicy.external=true,backup.keySecret=key,backup.url=file:///shared/o"))
	pod.await("drystone ctl cluster status")
	revision := sh(`jq .header.revision <<<"$1"`, pod.do("etcdctl put kept 1 --write-out json"))
	pod.do("etcdctl del kept; etcdctl put later 1")

	log.Print("pod 0 is replaced while it still has the flags that bootstrapped the cluster")
	before := pod.do("etcdctl member list | grep o-drystone-0 | cut -d, -f1")
	pod.do("drystone ctl member replace o-drystone-0 --yes")
	awaitMembers("o", 3, "later")
	must.Hold(!strings.Contains(pod.do("etcdctl member list"), before), "the member has kept its ID")

	log.Print("the release is restored in place, and rolled back")
	restore := "drystone ctl cluster restore file:///shared/o " +
		"--backup-key-file /etc/drystone/backup/key --to-revision " + revision
	pod.await(restore + " --dry-run")
	pod.do(restore + " --yes")
	awaitMembers("o", 3, "kept")
	must.Hold(pod.do("etcdctl get later") == "", "a later key has survived the restore")
	expectAuth("o-drystone-0")
	pod.do("drystone ctl cluster rollback --yes; drystone ctl cluster drop all --yes")
	awaitMembers("o", 3, "later")

	log.Print("no second pod can stop while one is down")
	pod.do("drystone ctl member can-stop o-drystone-2 --wait")
	suspend("o-drystone-2")
	_, err := pod("drystone ctl member can-stop o-drystone-0")
	expectError(err, "o-drystone-2 is unreachable")
	uninstall("o")
}
