//go:build linux

package main

import (
	"fmt"
	"log"
	"time"

	"drystone/load/internal/harness"
	"drystone/load/internal/must"
	"drystone/load/internal/process"
)

const (
	volumes = "/api/v1/persistentvolumes"
	// Nothing tells when the controller has seen a change.
	controllerDelay = 3 * time.Second
)

// checkClaims undoes a change to a volume in three ways, and then claims the volume. The volume
// controller ignores an object whose resource version has decreased, so it would never bind that claim.
func checkClaims(cluster *harness.Cluster) {
	names := []string{"restored", "rolled-back", "recovered"}
	for _, name := range names {
		must.Do(api.Call("POST", volumes, fmt.Sprintf(`{"metadata": {"name": %[1]q}, "spec": {"storageClassName": %[1]q,
			"capacity": {"storage": "1Gi"}, "accessModes": ["ReadWriteOnce"], "hostPath": {"path": "/unused"}}}`, name), nil))
		awaitPhase(volumes+"/"+name, "Available")
	}
	ctl("snapshot", "save", "volumes.db")

	changeVolume("restored")
	changeVolume("rolled-back")
	log.Printf("%s", ctl("cluster", "restore", "volumes.db", "--yes"))
	claim("restored")
	log.Printf("%s", ctl("cluster", "rollback", "--yes"))
	claim("rolled-back")

	survivor := cluster.Members[0]
	survivor.Kill()
	changeVolume("recovered")
	for _, lost := range cluster.Members[1:] {
		lost.Kill()
	}
	survivor.Start("drystone")
	process.Await(func() error {
		_, err := process.Output("drystone", "utl", "recover", "--data-dir", survivor.Dir, "--yes")
		return err
	})
	claim("recovered")
}

func changeVolume(name string) {
	process.Await(func() error {
		return api.Call("PATCH", volumes+"/"+name, `{"metadata": {"labels": {"changed": "yes"}}}`, nil)
	})
	time.Sleep(controllerDelay)
}

func claim(name string) {
	began := time.Now()
	process.Await(func() error {
		if api.Call("GET", "persistentvolumeclaims/"+name, "", nil) == nil {
			return nil // an attempt that timed out has created it
		}
		return api.Call("POST", "persistentvolumeclaims", fmt.Sprintf(`{"metadata": {"name": %[1]q}, "spec": {"storageClassName": %[1]q,
			"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}}`, name), nil)
	})
	awaitPhase("persistentvolumeclaims/"+name, "Bound")
	log.Printf("the claim for the %s volume was bound after %v", name, time.Since(began).Round(time.Second))
}

func awaitPhase(path, phase string) {
	process.Await(func() error {
		var it object
		if err := api.Call("GET", path, "", &it); err != nil {
			return err
		}
		return errorUnless(it.child("status")["phase"] == phase, "%s is %v", path, it.child("status")["phase"])
	})
}
