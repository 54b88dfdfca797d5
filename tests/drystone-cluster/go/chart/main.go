//go:build linux

// Chart checks the Helm chart with real helm, kube-apiserver and kube-controller-manager, and runs
// the pods as processes. It needs root, and in PATH those three, kubectl, drystone, ip and openssl.
//
//	chart [-run REGEXP] [-previous CHART] CHART CRD_FILE...
//
// The files define Certificate, ServiceMonitor and PrometheusRule. Everything runs in private
// network, mount and PID namespaces. After a failure the logs are kept.
package main

import (
	"bytes"
	"flag"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"time"

	"drystone/load/internal/harness"
	"drystone/load/internal/kube"
	"drystone/load/internal/must"
	"drystone/load/internal/process"
)

var (
	apiServer = kube.Server{Port: 31400}
	selected  = flag.String("run", "", "run only the checks whose names match")
	previous  = flag.String("previous", "", "the chart of the last release, to upgrade from")
)

var checks = []struct {
	name string
	run  func()
}{
	{"checkBadValues", checkBadValues},
	{"checkRendering", checkRendering},
	{"checkCommonValues", checkCommonValues},
	{"checkFailedInstall", checkFailedInstall},
	{"checkInstallWithoutPostHooks", checkInstallWithoutPostHooks},
	{"checkTooFewNodes", checkTooFewNodes},
	{"checkRollingRestart", checkRollingRestart},
	{"checkLostPassword", checkLostPassword},
	{"checkRecovery", checkRecovery},
	{"checkEphemeralRelease", checkEphemeralRelease},
	{"checkUpgradeFromPrevious", checkUpgradeFromPrevious},
	{"checkSecureRelease", checkSecureRelease},
	{"checkScaling", checkScaling},
}

func main() {
	flag.Parse()
	if flag.NArg() < 2 {
		log.Fatal("usage: chart [-run REGEXP] [-previous CHART] CHART CRD_FILE...")
	}
	if os.Getpid() != 1 {
		runIsolated()
		return
	}
	startControlPlane()
	for _, file := range flag.Args()[1:] {
		sh(`kubectl create -f "$1"`, file)
	}
	go runNode()
	for _, c := range checks {
		if regexp.MustCompile(*selected).MatchString(c.name) {
			log.Print(c.name)
			c.run()
		}
	}
	log.Print("passed")
}

func chart() string { return flag.Arg(0) }

func runIsolated() {
	cmd := exec.Command("unshare", "--net", "--pid", "--mount-proc", "--kill-child", must.Get(os.Executable()))
	cmd.Args = append(cmd.Args, "-run="+*selected)
	if *previous != "" {
		cmd.Args = append(cmd.Args, "-previous="+must.Get(filepath.Abs(*previous)))
	}
	for _, path := range flag.Args() {
		cmd.Args = append(cmd.Args, must.Get(filepath.Abs(path)))
	}
	cmd.Dir, cmd.Stderr = must.Get(os.MkdirTemp("", "drystone-chart-")), os.Stderr
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + cmd.Dir, "CI=" + os.Getenv("CI")}
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	log.Print("logs are in ", cmd.Dir)
	if err := cmd.Run(); err != nil {
		log.Fatal(err)
	}
	must.Do(os.RemoveAll(cmd.Dir))
}

func startControlPlane() {
	sh(`mount -t tmpfs tmpfs /run
		ip link set lo up
		ip link add name pods address 02:00:00:00:00:01 up type bridge
		ip address add 10.21.0.1/16 dev pods
		ip address add fd21::1/64 dev pods nodad
		mkdir bin volumes; touch hosts
		install "$(command -v drystone)" bin; ln -s drystone bin/etcdctl
		openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=ca -keyout ca.key -out ca.crt`)
	store := harness.Found("drystone", 1, harness.Options{Dir: "."}).Members[0]
	process.Start("apiserver", "kube-apiserver", append(must.Get(apiServer.Prepare()),
		"--etcd-servers="+store.ClientURL, "--advertise-address=10.21.0.1",
		"--service-cluster-ip-range=10.22.0.0/24,fd22::/112",
		"--disable-admission-plugins=StorageObjectInUseProtection")...)
	await("the API server", func() bool { return api("GET", "/readyz", "", nil) })
	sh(`kubectl label namespace default pod-security.kubernetes.io/enforce=restricted`)
	process.Start("controllers", "kube-controller-manager", "--kubeconfig="+kube.Config,
		"--leader-elect=false", "--secure-port=0", "--controllers=statefulset,job,garbagecollector,disruption")
}

// api reports whether a request succeeded. A relative path is in the default namespace.
func api(method, path, body string, answer any) bool {
	return apiServer.Call(method, path, body, answer) == nil
}

func output(cmd *exec.Cmd) (string, error) {
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	text, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%w: %s", err, &stderr)
	}
	return strings.TrimSpace(string(text)), err
}

func sh(script string, args ...string) string {
	return must.Get(output(exec.Command("bash", append([]string{"-ec", script, "bash"}, args...)...)))
}

func await(what string, isDone func() bool) {
	for start := time.Now(); !isDone(); time.Sleep(500 * time.Millisecond) {
		must.Hold(time.Since(start) < 3*time.Minute, "timeout: %v", what)
	}
}
