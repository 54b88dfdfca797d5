//go:build linux

package main

import (
	"fmt"
	"strconv"
	"strings"

	"drystone/load/internal/kube"
	"drystone/load/internal/must"
	"drystone/load/internal/process"
)

// checkRangeStream starts a second API server, which fills its caches from the members as they are now.
// Its metrics tell how: it falls back to pages without an error if the store has no RangeStream.
func checkRangeStream(flags []string) {
	begin("start a second API server")
	second := kube.Server{Port: api.Port - 1}
	server := process.Start("second-kube-apiserver", "kube-apiserver",
		append(flags, fmt.Sprint("--secure-port=", second.Port), "--etcd-compaction-interval=0")...)
	defer server.Kill()
	process.Await(func() error { return second.Call("GET", "/readyz", "", nil) })
	var cached struct{ Items []object }
	process.Await(func() error { return second.Call("GET", "configmaps?resourceVersion=0", "", &cached) })
	verdict(len(cached.Items) > 0, "its cache has %d config maps", len(cached.Items))

	metrics := must.Get(second.Metrics())
	streamed := sum(metrics, "etcd_requests_total", "listStream")
	failed := sum(metrics, "etcd_request_errors_total", "listStream")
	paged := sum(metrics, "etcd_requests_total", "list")
	verdict(streamed > 0 && failed == 0 && paged == 0,
		"lists through RangeStream: %v, of which %v failed; through Range: %v", streamed, failed, paged)
}

// sum adds the samples of an operation for all resources.
func sum(metrics, name, operation string) (total float64) {
	for line := range strings.Lines(metrics) {
		if strings.HasPrefix(line, name+"{") && strings.Contains(line, `operation="`+operation+`"`) {
			fields := strings.Fields(line)
			total += must.Get(strconv.ParseFloat(fields[len(fields)-1], 64))
		}
	}
	return total
}
