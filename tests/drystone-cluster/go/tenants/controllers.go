//go:build linux

package main

import (
	"fmt"
	"log"
	"net/http"
	"os"
	"strings"

	"drystone/load/internal/kube"
	"drystone/load/internal/must"
	"drystone/load/internal/process"
)

const managersLease = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/kube-controller-manager"

type leaseObject struct {
	Metadata struct{ UID string }
	Spec     struct{ HolderIdentity, RenewTime string }
}

// controllers are two kube-controller-managers that elect a leader with their default timing.
type controllers struct {
	api             apiServer
	leader, standby *process.Process
	started         int
	// lease is the Lease as it was when the leader was elected.
	lease leaseObject
}

func startControllers(api apiServer) *controllers {
	c := &controllers{api: api}
	c.startStandby()
	c.awaitTakeover()
	return c
}

func (c *controllers) startStandby() {
	c.started++
	c.standby = process.Start(fmt.Sprint("controllers", c.started), "kube-controller-manager",
		"--kubeconfig="+kube.Config, "--secure-port=0", "--controllers=serviceaccount")
	awaitLogged(c.standby, "attempting to acquire leader lease")
}

// awaitTakeover waits until the standby leads and does its work, and then starts a new standby.
func (c *controllers) awaitTakeover() {
	awaitLogged(c.standby, acquiredLease)
	c.leader = c.standby
	c.lease = c.readLease()
	c.checkWork()
	c.startStandby()
}

func (c *controllers) failOver() {
	c.leader.Kill()
	c.awaitTakeover()
	log.Printf("%s has taken over", c.leader.Name)
}

// check fails if the standby has ever led, or if the leader has lost its Lease. A leader that loses its Lease exits.
func (c *controllers) check(after string) {
	// Meanwhile the standby, which polls as often as the leader renews, reads the Lease too.
	last := c.readLease()
	for range 3 {
		process.Await(func() error {
			must.Hold(!hasLogged(c.standby, acquiredLease), "after %s, %s leads beside %s", after, c.standby.Name, c.leader.Name)
			now := c.readLease()
			isKept := now.Metadata == c.lease.Metadata && now.Spec.HolderIdentity == c.lease.Spec.HolderIdentity
			must.Hold(isKept, "after %s, the Lease %v has become %v", after, c.lease, now)
			if now == last {
				return fmt.Errorf("%s has not renewed its Lease", c.leader.Name)
			}
			last = now
			return nil
		})
	}

	c.checkWork()
	log.Printf("after %s, %s is still the only leader", after, c.leader.Name)
}

// checkWork waits until the leader has replaced a deleted service account, which it learns of through a watch.
func (c *controllers) checkWork() {
	const path = "serviceaccounts/default"
	c.api.ensureDeleted(path)
	process.Await(func() error { return c.api.Call("GET", path, "", nil) })
}

func (c *controllers) readLease() (lease leaseObject) {
	process.Await(func() error {
		err := c.api.Call("GET", managersLease, "", &lease)
		must.Hold(!hasStatus(err, http.StatusNotFound), "the Lease of %s is gone", c.leader.Name)
		return err
	})
	return lease
}

const acquiredLease = "successfully acquired lease"

// hasLogged ignores case, in which Kubernetes' versions differ.
func hasLogged(p *process.Process, phrase string) bool {
	return strings.Contains(strings.ToLower(string(must.Get(os.ReadFile(p.Name+".log")))), phrase)
}

func awaitLogged(p *process.Process, phrase string) {
	process.Await(func() error {
		if !hasLogged(p, phrase) {
			return fmt.Errorf("%s has not logged %q", p.Name, phrase)
		}
		return nil
	})
}
