//go:build linux

package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"time"

	"drystone/load/internal/must"
)

const (
	leasesPath      = "/apis/coordination.k8s.io/v1/namespaces/default/leases"
	doomedNamespace = "/api/v1/namespaces/doomed"
)

// fill exhausts an API server's quota, and checks that it can recover without an operator.
func fill(s apiServer) {
	for _, object := range [][2]string{
		{"serviceaccounts", `{"metadata":{"name":"default"}}`},
		{"pods", `{"metadata":{"name":"web"},"spec":{"nodeName":"node","containers":[{"name":"web","image":"web"}]}}`},
		{"/api/v1/namespaces", `{"metadata":{"name":"doomed"}}`},
		{leasesPath, `{"metadata":{"name":"leader"},"spec":{"holderIdentity":"node"}}`},
	} {
		awaitSuccessOr(http.StatusConflict, func() error { return s.Call("POST", object[0], object[1], nil) })
	}

	// Smaller objects use up the room that a refused large one leaves.
	value := strings.Repeat("x", 500_000)
	created := 0
	for _, size := range []int{len(value), 20_000, 1000, 0} {
		for ; ; created++ {
			must.Hold(created < 500, "the quota has no effect")
			if err := s.create(fmt.Sprint("large", created), value[:size]); err != nil {
				must.Hold(strings.Contains(err.Error(), "database space exceeded"), "%v", err)
				break
			}
		}
	}

	for begun := time.Now(); time.Since(begun) < *phase; time.Sleep(50 * time.Millisecond) {
		now := time.Now().UTC().Format("2006-01-02T15:04:05.000000Z")
		must.Do(s.Call("PATCH", leasesPath+"/leader", fmt.Sprintf(`{"spec":{"renewTime":%q}}`, now), nil))
	}
	deleteGracefully(s)

	for n := range created {
		must.Do(s.Call("DELETE", fmt.Sprint("configmaps/large", n), "", nil))
	}
	must.Do(s.create("again", value))
}

// deleteGracefully deletes objects for which Kubernetes first writes a deletion timestamp.
func deleteGracefully(s apiServer) {
	var namespace map[string]any
	must.Do(s.Call("DELETE", "pods/web", "", nil))
	must.Do(s.Call("DELETE", doomedNamespace, "", &namespace))

	// The namespace controller and the kubelet would take these steps.
	delete(namespace, "spec")
	must.Do(s.Call("PUT", doomedNamespace+"/finalize", string(must.Get(json.Marshal(namespace))), nil))
	for _, path := range []string{doomedNamespace, "pods/web"} {
		s.ensureDeleted(path + "?gracePeriodSeconds=0")
		err := s.Call("GET", path, "", nil)
		must.Hold(hasStatus(err, http.StatusNotFound), "%s was not deleted: %v", path, err)
	}
}
