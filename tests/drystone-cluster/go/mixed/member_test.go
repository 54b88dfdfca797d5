package mixed

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"google.golang.org/grpc"

	"drystone/load/internal/harness"
	"drystone/load/internal/must"
	"drystone/load/internal/process"
)

// A member has a connection for each name that calls it. Its own client is root.
type member struct {
	*harness.Member
	client
	cluster *cluster
	id      uint64
	flags   []string
	conns   map[string]*grpc.ClientConn
}

// run returns the output of a program. An error contains it too.
func run(program string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, *patience)
	defer cancel()
	out, err := process.Command(ctx, program, args...).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%w: %s", err, out)
	}
	return string(out), err
}

func (m *member) String() string { return m.Name + " (" + filepath.Base(m.Program) + ")" }

// launch starts a program, with further flags for this time, and does not wait.
func (m *member) launch(program string, flags ...string) {
	args := slices.Concat(m.cluster.flags, m.flags, flags)
	for i := 0; i < len(args) && program != drystone && minor == 5; i++ {
		args[i] = flagsOf35.Replace(args[i])
	}
	m.Start(program, args...)
	m.conns = map[string]*grpc.ClientConn{}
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
	eventually(func() { must.Hold(m.Process.HasEnded(), "%v still runs", m) })
	must.Hold(!m.Process.Cmd.ProcessState.Success(), "%v exited with 0", m)
	m.kill()
	return m.Log()
}

func (m *member) mustRun() {
	if m.Process.HasEnded() {
		panic(m.String() + " has exited")
	}
}

func (m *member) stop() {
	m.mustRun()
	m.disconnect()
	m.Stop(syscall.SIGTERM)
}

func (m *member) kill() {
	m.disconnect()
	m.Kill()
}

func (m *member) disconnect() {
	for _, conn := range m.conns {
		conn.Close()
	}
}

func (m *member) logs(text string) {
	eventually(func() {
		m.mustRun()
		must.Hold(strings.Contains(m.Log(), text), "%v does not log %q", m, text)
	})
}

// migrate repeats `drystone ctl migrate` until it succeeds or fails as wanted, and prints the text.
func (m *member) migrate(args string, succeeds bool, text string) {
	all := append([]string{"ctl", "--endpoints=" + m.ClientURL, "migrate"}, strings.Fields(args)...)
	if c := m.cluster; c.IsSecure {
		all = append(all, "--cacert="+c.Dir+"/ca.pem", "--cert="+c.Dir+"/root.pem", "--key="+c.Dir+"/key.pem")
	}
	eventually(func() {
		out, err := run(drystone, all...)
		must.Hold((err == nil) == succeeds, "migrate %s has the wrong exit code: %s", args, out)
		contains(out, text)
	})
}
