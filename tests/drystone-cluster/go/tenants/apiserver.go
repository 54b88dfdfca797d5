//go:build linux

package main

import (
	"fmt"
	"log"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"drystone/load/internal/must"
	"drystone/load/internal/process"
)

// runAPIServer restores and moves the tenant of a kube-apiserver that is never restarted.
func runAPIServer() {
	l := newLifecycle("kube1")
	service := startForwarder(l.home.Endpoints()...)
	s := startAPIServer(l.home, 1, "https://"+service.address)
	// Whether each config map must exist. Writes with an unknown outcome are left out.
	expected := map[string]bool{"counter": true}

	var version int64
	for round := range faultRounds + 1 {
		older, newer := fmt.Sprint("older", round), fmt.Sprint("newer", round)
		replace := func() {
			s.ensureDeleted("configmaps/" + older)
			s.ensureCreated(newer)
			version = s.awaitLaterVersion(version)
		}
		s.ensureCreated(older)
		l.restore(round, replace)
		expected[older], expected[newer] = true, false
		s.checkLists(expected)

		var written atomic.Int64
		stop := repeat(100*time.Millisecond, func(n int) {
			if name := fmt.Sprintf("live%d-%d", round, n); s.create(name, "") == nil {
				expected[name] = true
				written.Add(1)
			}
		})
		awaitMore("writes before the move", &written, 3)
		l.move(round, service)
		awaitMore("writes after the move", &written, 3)
		stop()

		// A cache that still watches the source would miss these changes.
		replace()
		expected[older], expected[newer] = false, true
		s.checkLists(expected)
		log.Printf("round %d: all %d acknowledged writes survived, and no list was stale", round, written.Load())
	}

	fill(s)
	log.Print("at its quota, the API server renewed a Lease, and deleted a pod and a namespace")
}

func hasStatus(err error, code int) bool {
	return err != nil && strings.HasPrefix(err.Error(), fmt.Sprint(code, " "))
}

// awaitSuccessOr retries a request until it succeeds or fails with this HTTP status.
func awaitSuccessOr(code int, request func() error) {
	process.Await(func() error {
		if err := request(); !hasStatus(err, code) {
			return err
		}
		return nil
	})
}

func (s apiServer) ensureCreated(name string) {
	awaitSuccessOr(http.StatusConflict, func() error { return s.create(name, "") })
}

func (s apiServer) ensureDeleted(path string) {
	awaitSuccessOr(http.StatusNotFound, func() error { return s.Call("DELETE", path, "", nil) })
}

// checkLists compares lists with GETs, which bypass the watch cache. The first consistent list that
// succeeds must be right, and the watch cache must catch up.
func (s apiServer) checkLists(expected map[string]bool) {
	consistent := s.listVersions("configmaps")
	versions := map[string]string{}
	for name, exists := range expected {
		var object configMap
		awaitSuccessOr(http.StatusNotFound, func() error { return s.Call("GET", "configmaps/"+name, "", &object) })
		versions[name] = object.Metadata.ResourceVersion
		must.Hold((versions[name] != "") == exists, "%s exists: %v, expected %v", name, !exists, exists)
	}

	compare := func(source string, listed map[string]string) error {
		for name, version := range versions {
			if listed[name] != version {
				return fmt.Errorf("%s has %s at version %q, but GET returns %q", source, name, listed[name], version)
			}
		}
		return nil
	}
	must.Do(compare("a consistent list", consistent))
	process.Await(func() error { return compare("the watch cache", s.listVersions("configmaps?resourceVersion=0")) })
}

// listVersions returns resource versions by name.
func (s apiServer) listVersions(path string) map[string]string {
	var list struct{ Items []configMap }
	process.Await(func() error { return s.Call("GET", path, "", &list) })
	versions := map[string]string{}
	for _, item := range list.Items {
		versions[item.Metadata.Name] = item.Metadata.ResourceVersion
	}
	return versions
}
