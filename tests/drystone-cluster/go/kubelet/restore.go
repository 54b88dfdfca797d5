//go:build linux

package main

import (
	"fmt"
	"log"
	"time"

	"drystone/load/internal/must"
)

const backupURL = "file:///var/backups/etcd"

// backupPatch turns on the continuous backup in kubeadm's static pod.
const backupPatch = `
spec:
  volumes: [{name: backup, hostPath: {path: /var/backups/etcd, type: DirectoryOrCreate}}]
  containers:
    - name: etcd
      env: [{name: ETCD_BACKUP_URL, value: "` + backupURL + `"}]
      volumeMounts: [{name: backup, mountPath: /var/backups/etcd}]`

// checkKubeadmRestore undoes the deletion of workloads by restoring the running control plane's store.
func checkKubeadmRestore() {
	sh(`mkdir -p "$WORK/share/backup-patch"; echo "$1" >"$WORK/share/backup-patch/etcd.yaml"`, backupPatch)
	must.Get(node("init", tag(image("etcd")), "/share/backup-patch"))
	shell := nodeTerminal("1", `pki=/etc/kubernetes/pki/etcd
		export ETCDCTL_ENDPOINTS=https://127.0.0.1:2379 ETCDCTL_CACERT=$pki/ca.crt \
			ETCDCTL_CERT=$pki/healthcheck-client.crt ETCDCTL_KEY=$pki/healthcheck-client.key`)
	const serverPIDs = "pgrep -x kube-apiserver && pgrep -x etcd"
	const objectUIDs = `kubectl get deployments,pods -A -l app=restored -o 'jsonpath={.items[*].metadata.uid}'`

	createApp("deleted-early")
	createApp("deleted-late")
	servers := shell.do(serverPIDs)
	objects := sh(objectUIDs)

	// The margins exceed --backup-interval, so the backup cannot place a write on the wrong side.
	time.Sleep(10 * time.Second)
	point := time.Now()
	time.Sleep(10 * time.Second)

	sh("kubectl delete namespace deleted-early --timeout=5m")
	createApp("created-later")
	log.Print("waiting until the restore point is ", *restoreAge, " old")
	time.Sleep(time.Until(point.Add(*restoreAge)))
	// The kubelet may still remember these pods when they return.
	sh("kubectl delete namespace deleted-late --timeout=5m")

	// As the manual says. A running garbage collector remembers deleted owners, and may delete their restored pods.
	const controllers = "kube-{controller-manager,scheduler}.yaml"
	shell.do("mv /etc/kubernetes/manifests/" + controllers + " /root")
	shell.await("! pgrep -f '^kube-(controller-manager|scheduler) '")

	start := time.Now()
	command := fmt.Sprint("ctl cluster restore ", backupURL, " --yes --to-time ", start.Sub(point).Round(time.Second))
	log.Print(command, "\n", shell.do(command+" 2>&1"))
	log.Print("restored after ", time.Since(start).Round(time.Second))
	shell.do("mv /root/" + controllers + " /etc/kubernetes/manifests")
	awaitApp("deleted-early", 2)
	awaitApp("deleted-late", 2)
	log.Print("the workloads run again after ", time.Since(start).Round(time.Second))

	log.Print("the API server's cache, the kubelet and the restarted controllers follow the restored state")
	shell.await(`names=$(kubectl get --raw '/api/v1/namespaces?resourceVersion=0') &&
		[[ $names == *deleted-early* && $names != *created-later* ]]`)
	shell.await(`[[ $(pgrep -cfx 'tail -f /config/name') == 4 ]]`)
	// This gives the controllers time to replace a pod.
	createApp("created-afterward")
	sh("kubectl delete namespace created-afterward --timeout=5m")
	must.Hold(sh(objectUIDs) == objects, "the Deployments and pods differ from those at the restore point")
	sh("kubectl -n deleted-early scale deployment app --replicas=3")
	awaitApp("deleted-early", 3)
	must.Hold(shell.do(serverPIDs) == servers, "the API server or the store has restarted")
	log.Print("\n", shell.do("ctl cluster status"))
}

// createApp creates a namespace with two pods, which get its name from a ConfigMap.
func createApp(name string) {
	sh(`kubectl create namespace $1; kubectl -n $1 create configmap app --from-literal name=$1`, name)
	apply(fmt.Sprintf(`
apiVersion: apps/v1
kind: Deployment
metadata: {name: app, namespace: %s, labels: {app: restored}}
spec:
  replicas: 2
  selector: {matchLabels: {app: restored}}
  template:
    metadata: {labels: {app: restored}}
    spec:
      terminationGracePeriodSeconds: 1
      volumes: [{name: config, configMap: {name: app}}]
      containers:
        - name: app
          image: %s
          command: [tail, -f, /config/name]
          volumeMounts: [{name: config, mountPath: /config}]`, name, image("drystone")))
	awaitApp(name, 2)
}

// awaitApp runs a command in each pod, because a restored pod is reported as ready before it runs.
func awaitApp(name string, count int) {
	await("the pods in "+name, func() bool {
		running, _ := try(`for pod in $(kubectl -n $1 get pods -o name); do
			kubectl -n $1 exec $pod -- grep -x $1 /config/name
		done | wc -l`, name)
		return running == fmt.Sprint(count)
	})
}
