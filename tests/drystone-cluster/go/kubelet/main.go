//go:build linux

// Kubelet tests the images, the chart and the migration guides under real kubelets.
// `cargo xtask kubelet` puts the images into $WORK, and starts this in the repository's root.
//
//	kubelet [FLAGS] [PREFIX...]
//
// Each scenario runs in a child process, with its own namespace and its own directory in $WORK/logs.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"drystone/load/internal/must"
	"drystone/load/internal/process"
)

var (
	list     = flag.Bool("list", false, "print the selected scenarios")
	existing = flag.Bool("existing", false, "use the cluster of $KUBECONFIG instead of creating nodes")
	restarts = flag.Int("restarts", 10, "the number of rolling restarts")
	parallel = flag.Int("parallel", 2, "how many scenarios may run at the same time")
	child    = flag.String("child", "", "run this scenario in this process")

	restoreAge = flag.Duration("restore-age", 10*time.Minute, "how far back restore-kubeadm restores")

	repository = must.Get(os.Getwd())
	work       = os.Getenv("WORK")
)

const scenarioTimeout = time.Hour

type scenario struct {
	name  string
	nodes layout
	run   func()
}

// Neighbors with the same layout share a cluster.
var scenarios = []scenario{
	{"chart-scaling", oneNode, checkScaling},
	{"chart-secure", oneNode, checkSecureRelease},
	{"chart-refused-restart", oneNode, checkRefusedRestart},
	{"chart-lost-password", oneNode, checkLostPassword},
	{"chart-upgrade", oneNode, checkUpgradeFromPrevious},
	{"chart-recovery", oneNode, checkRecovery},
	{"chart-stopped-member", oneNode, checkStoppedMember},
	{"chart-commands", oneNode, checkOperatorCommands},
	{"chart-failed-install", oneNode, checkFailedInstall},
	{"chart-no-post-hooks", oneNode, checkInstallWithoutPostHooks},
	{"chart-too-few-nodes", oneNode, checkTooFewNodes},
	{"chart-ephemeral", oneNode, checkEphemeralRelease},
	{"chart-values", oneNode, checkValues},
	{"guide-statefulset", oneNode, checkStatefulSetGuide},
	{"restart-chart", threeNodes, func() { checkRestarts(installChart) }},
	{"restart-plain", threeNodes, func() { checkRestarts(installPlain) }},
	{"drain", threeNodes, checkDrain},
	{"guide-kubeadm", ownNodes, checkKubeadmGuide},
	{"guide-container", ownNodes, checkContainerGuide},
	{"restore-kubeadm", ownNodes, checkKubeadmRestore},
}

// runsAlone reports whether the scenario would disturb others by changing the nodes.
func (s scenario) runsAlone() bool { return s.nodes == ownNodes || s.name == "drain" }

func (s scenario) directory() string { return filepath.Join(work, "logs", s.name) }

func main() {
	flag.Parse()
	if work == "" || *parallel < 1 || *restarts < 1 || *restoreAge <= 0 {
		log.Fatal("WORK must be set, and -parallel, -restarts and -restore-age must be positive")
	}

	switch {
	case *child != "":
		runHere(choose([]string{*child})[0])
	case *list:
		for _, s := range choose(flag.Args()) {
			fmt.Println(s.name)
		}
	default:
		runAll(choose(flag.Args()))
	}
}

func choose(prefixes []string) []scenario {
	var chosen []scenario
	matched := map[string]bool{}
	for _, s := range scenarios {
		if *existing && s.nodes == ownNodes {
			continue
		}
		isChosen := len(prefixes) == 0
		for _, prefix := range prefixes {
			if strings.HasPrefix(s.name, prefix) {
				isChosen = true
				matched[prefix] = true
			}
		}
		if isChosen {
			chosen = append(chosen, s)
		}
	}

	if i := slices.IndexFunc(prefixes, func(prefix string) bool { return !matched[prefix] }); i >= 0 {
		log.Fatalf("no scenario for this kind of cluster starts with %q: --list prints their names", prefixes[i])
	}
	return chosen
}

func runAll(chosen []scenario) {
	var running sync.WaitGroup
	var failures atomic.Int32
	slots := make(chan struct{}, *parallel)

	for i, s := range chosen {
		if i == 0 || s.nodes != chosen[i-1].nodes || s.nodes == ownNodes {
			running.Wait()
			prepareCluster(s.nodes)
		} else if s.runsAlone() || chosen[i-1].runsAlone() {
			running.Wait()
		}

		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			start := time.Now()
			if err := runChild(s); err != nil {
				failures.Add(1)
				log.Printf("FAILED %s: %v; the logs are in %s", s.name, err, s.directory())
			} else {
				log.Printf("passed %s in %v", s.name, time.Since(start).Round(time.Second))
			}
		})
	}

	running.Wait()
	if failures.Load() > 0 {
		log.Fatalf("%d of %d scenarios failed", failures.Load(), len(chosen))
	}
}

func runChild(s scenario) error {
	ctx, cancel := context.WithTimeout(context.Background(), scenarioTimeout+*restoreAge)
	defer cancel()
	cmd := process.Command(ctx, "/proc/self/exe", "-child="+s.name, fmt.Sprint("-restarts=", *restarts),
		fmt.Sprint("-restore-age=", *restoreAge))
	cmd.Stderr = os.Stderr
	return cmd.Run()
}

func runHere(s scenario) {
	log.SetFlags(log.Ltime | log.Lmsgprefix)
	log.SetPrefix(s.name + ": ")
	must.Do(os.RemoveAll(s.directory()))
	must.Do(os.MkdirAll(s.directory(), 0o755))
	must.Do(os.Chdir(s.directory()))

	if s.nodes == ownNodes {
		defer saveNodeLogs()
	} else {
		enterNamespace(s.name)
		defer leaveNamespace()
	}
	s.run()
}
