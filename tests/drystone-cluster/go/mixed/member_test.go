package mixed

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"google.golang.org/grpc"

	"drystone/load/internal/must"
)

// A member is a directory and two ports, on which either program runs. Its client is root.
type member struct {
	client
	cluster            *cluster
	id                 uint64
	name, dir, program string
	clientURL, peerURL string
	flags              []string
	starts             int
	process            *exec.Cmd
	exited             chan struct{}
	conns              map[string]*grpc.ClientConn
}

// freePort claims a port as src/ports.rs does, by holding the UDP port of the same number.
func freePort(t *testing.T) string {
	for range 20000 {
		address := fmt.Sprint("127.0.0.1:", 10000+rand.IntN(20000))
		claim, err := net.ListenPacket("udp4", address)
		if err != nil {
			continue
		}
		// A child that is forked meanwhile would hold the listener for a moment.
		syscall.ForkLock.RLock()
		listener, err := net.Listen("tcp4", address)
		if err == nil {
			listener.Close()
		}
		syscall.ForkLock.RUnlock()
		if err == nil {
			t.Cleanup(func() { claim.Close() })
			return address
		}
		claim.Close()
	}
	panic("no port is free")
}

func command(ctx context.Context, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Env = slices.DeleteFunc(os.Environ(), func(it string) bool { return strings.HasPrefix(it, "ETCD") })
	// Many etcds share few cores.
	cmd.Env = append(cmd.Env, "GOMAXPROCS=1", "GOGC=400")
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return cmd
}

// run returns the output of a program. An error contains it too.
func run(program string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, *patience)
	defer cancel()
	out, err := command(ctx, program, args...).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%w: %s", err, out)
	}
	return string(out), err
}

func (m *member) String() string { return m.name + " (" + filepath.Base(m.program) + ")" }

// launch starts a program, with further flags for this time, and does not wait.
func (m *member) launch(program string, flags ...string) {
	c := m.cluster
	var peers []string
	for _, it := range c.members {
		peers = append(peers, it.name+"="+it.peerURL)
	}
	args := slices.Concat([]string{
		"--name=" + m.name, "--data-dir=" + m.dir, "--initial-cluster=" + strings.Join(peers, ","),
		"--listen-client-urls=" + m.clientURL, "--advertise-client-urls=" + m.clientURL,
		"--listen-peer-urls=" + m.peerURL, "--initial-advertise-peer-urls=" + m.peerURL,
		"--heartbeat-interval=90", "--election-timeout=1350", "--strict-reconfig-check=false",
		"--unsafe-no-fsync", "--bcrypt-cost=4",
	}, c.flags, m.flags, flags)
	for i := 0; i < len(args) && program != drystone && minor == 5; i++ {
		args[i] = flagsOf35.Replace(args[i])
	}
	m.starts++
	out := must.Get(os.Create(m.logPath()))
	defer out.Close()
	process, exited := command(ctx, program, args...), make(chan struct{})
	process.Stdout, process.Stderr = out, out
	must.Do(process.Start())
	go func() { process.Wait(); close(exited) }()
	m.program, m.process, m.exited, m.conns = program, process, exited, map[string]*grpc.ClientConn{}
	m.client = m.as("root", "")
}

var flagsOf35 = strings.NewReplacer(
	"--snapshot-catchup", "--experimental-snapshot-catchup",
	"--warning-apply", "--experimental-warning-apply",
	"--corrupt-check", "--experimental-corrupt-check",
	"--compact-hash", "--experimental-compact-hash",
	"--feature-gates=CompactHashCheck", "--experimental-compact-hash-check-enabled",
)

func (m *member) start(program string, flags ...string) {
	m.launch(program, flags...)
	m.ready()
}

// ready waits until the member serves.
func (m *member) ready() { eventually(func() { m.id = m.status().Header.MemberId }) }

// restart with Drystone converts etcd's directory in place.
func (m *member) restart(program string, flags ...string) {
	m.stop()
	m.start(program, flags...)
}

// failsToStart returns the log of a program that must exit with an error.
func (m *member) failsToStart(program string, flags ...string) string {
	m.launch(program, flags...)
	eventually(func() { must.Hold(m.hasExited(), "%v still runs", m) })
	must.Hold(!m.process.ProcessState.Success(), "%v exited with 0", m)
	m.kill()
	return m.log()
}

func (m *member) hasExited() bool {
	select {
	case <-m.exited:
		return true
	default:
		return false
	}
}

func (m *member) mustRun() {
	if m.hasExited() {
		panic(m.String() + " has exited")
	}
}

func (m *member) stop() { m.mustRun(); m.end(syscall.SIGTERM) }

func (m *member) kill() { m.end(syscall.SIGKILL) }

func (m *member) end(signal os.Signal) {
	if m.process == nil {
		return
	}
	for _, conn := range m.conns {
		conn.Close()
	}
	m.process.Process.Signal(signal)
	eventually(func() { must.Hold(m.hasExited(), "%v does not stop", m) })
	m.process = nil
}

func (m *member) logPath() string {
	return fmt.Sprintf("%s/%s-%d.log", m.cluster.dir, m.name, m.starts)
}

// log returns the log since the last start.
func (m *member) log() string { return string(must.Get(os.ReadFile(m.logPath()))) }

func (m *member) logs(text string) {
	eventually(func() {
		m.mustRun()
		must.Hold(strings.Contains(m.log(), text), "%v does not log %q", m, text)
	})
}

// migrate repeats `drystone ctl migrate` until it succeeds or fails as wanted, and prints the text.
func (m *member) migrate(args string, succeeds bool, text string) {
	all := append([]string{"ctl", "--endpoints=" + m.clientURL, "migrate"}, strings.Fields(args)...)
	if c := m.cluster; c.isSecure {
		all = append(all, "--cacert="+c.dir+"/ca.pem", "--cert="+c.dir+"/root.pem", "--key="+c.dir+"/key.pem")
	}
	eventually(func() {
		out, err := run(drystone, all...)
		must.Hold((err == nil) == succeeds, "migrate %s has the wrong exit code: %s", args, out)
		contains(out, text)
	})
}
