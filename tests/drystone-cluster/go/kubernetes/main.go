//go:build linux

// Kubernetes follows docs/migration.md from three etcd members to three Drystone members and back,
// under a real kube-apiserver and kube-controller-manager with load. All four must be in PATH.
// It uses ports 31099 and 31100, and TMPDIR. After a failure the logs are kept.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"regexp"
	"strings"
	"time"

	"drystone/load/internal/kube"
	"drystone/load/internal/must"
	"drystone/load/internal/process"
)

var (
	storeMiB = flag.Int("store-mib", 32, "MiB of values in the store")
	keepLogs = flag.Bool("keep-logs", false, "keep the logs after a success too")
	mlock    = flag.Bool("etcd-mlock", false, "run etcd with --memory-mlock, for a machine that evicts its page cache")
	streams  = flag.Bool("range-stream", false, "check that the API server lists through RangeStream; needs 1.37 or later")

	api       = kube.Server{Port: 31100}
	steps     []step
	hasFailed bool
)

type step struct {
	name  string
	began time.Time
}

func main() {
	flag.DurationVar(&process.Timeout, "timeout", 15*time.Minute, "limit for each wait and command")
	flag.Parse()
	log.SetFlags(log.Ltime | log.Lmicroseconds)
	dir := must.Get(os.MkdirTemp("", "drystone-kubernetes-"))
	must.Do(os.Chdir(dir))
	log.Print("logs are in ", dir)
	attempt(run)
	begin("end")
	for i, step := range steps[:len(steps)-1] {
		fmt.Printf("%7.1f s  %s\n", steps[i+1].began.Sub(step.began).Seconds(), stepAt(step.began))
	}
	for _, p := range process.All() {
		p.Kill()
		fmt.Printf("%5d MiB  peak RSS of %s\n", p.PeakKiB>>10, p.Name)
	}
	must.Do(os.RemoveAll("data"))
	if hasFailed {
		log.Fatal("failed; logs are in ", dir)
	}
	if !*keepLogs {
		must.Do(os.RemoveAll(dir))
	}
	log.Print("passed")
}

func run() {
	begin("start and fill etcd")
	cluster := startCluster()
	store := cluster.Connect()
	defer store.Close()
	filled := fill(store, *storeMiB<<20)

	begin("start Kubernetes")
	cluster.clientsBegan = time.Now()
	flags := append(must.Get(api.Prepare()),
		"--etcd-servers="+strings.Join(cluster.Endpoints(), ","), "--etcd-compaction-interval=1m",
		"--event-ttl="+eventTTL.String(), "--advertise-address=127.0.0.1",
		"--endpoint-reconciler-type=none", "--service-cluster-ip-range=10.0.0.0/24")
	server := process.Start("kube-apiserver", "kube-apiserver", flags...)
	process.Await(func() error { return api.Call("GET", "/readyz", "", nil) })
	controllers := process.Start("kube-controller-manager", "kube-controller-manager",
		"--kubeconfig="+kube.Config, "--leader-elect", "--secure-port=0",
		"--controllers=deployment,replicaset,serviceaccount,garbagecollector")
	process.Await(func() error { return api.Call("GET", "serviceaccounts/default", "", nil) })

	begin("load on etcd")
	l := startLoad(store)
	time.Sleep(10 * time.Second)
	attempt(func() { migrate(cluster, flags) })

	begin("final checks")
	l.stop()
	l.checkGaps()
	verdict(!controllers.HasEnded(), "the controller manager runs, so it has kept its leadership")
	latest, revision := l.checkHistory()
	controllers.Kill()
	server.Kill() // so that it does not compact the revision
	l.checkData(filled, latest, revision)
	l.checkHashes(cluster.Members, revision)
}

func migrate(c *cluster, apiFlags []string) {
	c.migrateCheck()
	begin("snapshot save")
	must.Get(ctl("snapshot", "save", "data/before.db", "--endpoints", c.next("drystone").ClientURL))
	must.Do(os.Remove("data/before.db"))
	c.replaceAll("drystone", c.All[3])

	begin("migrate finish")
	must.Get(ctl("migrate", "finish", "--endpoints", c.Members[0].ClientURL))
	must.Hold(!c.settle().IsOpen, "the cluster is still open")
	time.Sleep(10 * time.Second)
	if *streams {
		checkRangeStream(apiFlags)
	}

	begin("migrate reopen")
	minor := regexp.MustCompile(`3\.\d+`).Find(must.Get(process.Output("etcd", "--version")))
	must.Get(ctl("migrate", "reopen", "--to", string(minor), "--endpoints", c.Members[0].ClientURL))
	must.Hold(c.settle().IsOpen, "the cluster is still closed")
	c.replaceAll("etcd", c.All[4])
}

func begin(format string, args ...any) {
	log.Printf(format, args...)
	steps = append(steps, step{fmt.Sprintf(format, args...), time.Now()})
}

func stepAt(at time.Time) (name string) {
	for i, step := range steps {
		if !step.began.After(at) {
			name = fmt.Sprintf("step %02d (%s)", i+1, step.name)
		}
	}
	return name
}

func verdict(holds bool, format string, args ...any) {
	mark := "ok    "
	if !holds {
		mark, hasFailed = "FAIL  ", true
	}
	fmt.Println(mark + fmt.Sprintf(format, args...))
}

// attempt turns a panic into a failed check, so that the report and the cleanup still run.
func attempt(work func()) {
	if err := must.Attempt(work); err != nil {
		verdict(false, "%s: %v", stepAt(time.Now()), err)
	}
}

func limited() (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.Background(), process.Timeout)
}
