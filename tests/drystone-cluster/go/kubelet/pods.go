//go:build linux

// Operations on pods and volumes. They use only the Kubernetes API, so they work in any cluster.

package main

import (
	"fmt"
	"strings"
)

// suspendPolicy keeps a pod pending while its namespace has the label suspended/POD.
const suspendPolicy = `
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: drystone-test-suspend}
spec:
  matchConstraints:
    namespaceSelector: {matchLabels: {drystone-test: "true"}}
    resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods/binding]}]
  validations:
    - expression: "!(('suspended/' + request.name) in namespaceObject.metadata.labels)"
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: drystone-test-suspend}
spec: {policyName: drystone-test-suspend, validationActions: [Deny]}`

// restricted is a container's securityContext for the pod security level of that name.
const restricted = `{runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, allowPrivilegeEscalation: false, ` +
	`capabilities: {drop: [ALL]}, seccompProfile: {type: RuntimeDefault}}`

// suspend deletes pods, and keeps them pending until the returned function is called.
func suspend(names ...string) func() {
	label := func(suffix string) {
		for _, name := range names {
			sh(`kubectl label namespace $1 $2`, namespace, "suspended/"+name+suffix)
		}
	}
	label("=true")
	sh(`kubectl delete pod --ignore-not-found --timeout=3m "$@"`, names...)
	return func() { label("-") }
}

// wipe replaces a pod and its volume.
func wipe(name string) {
	resume := suspend(name)
	deleteVolume(name)
	resume()
}

// deleteVolume gives a suspended pod a new claim.
func deleteVolume(name string) {
	sh(`kubectl delete pvc data-$1 --timeout=3m; kubectl delete pod $1 --ignore-not-found`, name)
}

// defaultClass selects the cluster's default storage class.
const defaultClass = "null"

func createClaim(name, class string) {
	apply(fmt.Sprintf(`
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: %s}
spec: {storageClassName: %s, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}`, name, class))
}

// withVolume runs a local script while the pod "volume" has the claim as its working directory.
func withVolume(claim, script string) {
	apply(fmt.Sprintf(`
apiVersion: v1
kind: Pod
metadata: {name: volume}
spec:
  terminationGracePeriodSeconds: 1
  securityContext: {fsGroup: 65532, fsGroupChangePolicy: OnRootMismatch}
  volumes: [{name: data, persistentVolumeClaim: {claimName: %s}}]
  containers:
    - name: shell
      image: %s
      command: [sleep, infinity]
      volumeMounts: [{name: data, mountPath: /var/lib/drystone}]
      securityContext: %s`, claim, image("drystone"), restricted))
	awaitReady("volume")
	sh(script)
	sh("kubectl delete pod volume")
}

func execIn(name, script string) (string, error) {
	return run("kubectl", "exec", name, "-c", "drystone", "--", "bash", "-ec", script)
}

func execInPrepare(name, script string) (string, error) {
	return run("kubectl", "exec", name, "-c", "prepare", "--", "bash", "-ec", script)
}

func awaitReady(names ...string) {
	for _, name := range names {
		await(name, func() bool { return succeeded(try(`kubectl wait pod/$1 --for condition=Ready`, name)) })
	}
}

// awaitLog waits until the text is in the last lines of one of a pod's containers.
func awaitLog(name, text string) {
	await(text, func() bool {
		return strings.Contains(sh(`kubectl logs $1 --all-containers --ignore-errors --tail 3 || true`, name), text)
	})
}
