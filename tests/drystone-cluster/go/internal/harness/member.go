//go:build linux

package harness

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	clientv3 "go.etcd.io/etcd/client/v3"

	"drystone/load/internal/must"
	"drystone/load/internal/process"
)

// Member is a directory and two ports, on which either program runs. A test may change the
// directory and the URLs between two starts.
type Member struct {
	Name      string
	Dir       string
	ClientURL string
	PeerURL   string
	// Relay is nil in a cluster without a delay.
	Relay *Relay
	// Program and Process are those of the last start.
	Program string
	Process *process.Process
	// LogPaths has a file for each start.
	LogPaths []string

	cluster *Cluster
	client  *clientv3.Client
}

func (m *Member) String() string { return m.Name }

// Start runs a program, with further flags for this time, and does not wait for it.
func (m *Member) Start(program string, flags ...string) {
	c := m.cluster
	listenURL := m.PeerURL
	if m.Relay != nil {
		listenURL = c.url(m.Relay.target)
	}
	args := slices.Concat([]string{
		"--name=" + m.Name, "--data-dir=" + m.Dir, "--initial-cluster=" + c.initialCluster(),
		"--listen-client-urls=" + m.ClientURL, "--advertise-client-urls=" + m.ClientURL,
		"--listen-peer-urls=" + listenURL, "--initial-advertise-peer-urls=" + m.PeerURL,
	}, c.Flags, flags)
	name := fmt.Sprintf("%s-%02d-%s", m.Name, len(m.LogPaths)+1, filepath.Base(program))
	path := filepath.Join(cmp.Or(c.LogDir, c.Dir), name)
	m.Program = program
	m.Process = process.Start(path, program, args...)
	m.LogPaths = append(m.LogPaths, path+".log")
}

// ShouldRun tells whether the member was started, and was neither signalled nor awaited since.
func (m *Member) ShouldRun() bool {
	return m.Process != nil && !m.Process.MayEnd
}

// Signal fails if the member has ended by itself.
func (m *Member) Signal(signal syscall.Signal) {
	must.Hold(!m.Process.HasEnded(), "%s has ended", m.Process.Name)
	m.Process.MayEnd = true
	must.Do(m.Process.Cmd.Process.Signal(signal))
}

// Stop signals a member that runs, and waits for its end.
func (m *Member) Stop(signal syscall.Signal) {
	m.Signal(signal)
	m.Process.Wait()
}

// Kill ends the member if it runs.
func (m *Member) Kill() {
	if m.Process != nil {
		m.Process.Kill()
	}
}

// LogPath names the log of the last start.
func (m *Member) LogPath() string {
	return m.LogPaths[len(m.LogPaths)-1]
}

// Log returns the log of the last start.
func (m *Member) Log() string {
	return string(must.Get(os.ReadFile(m.LogPath())))
}
