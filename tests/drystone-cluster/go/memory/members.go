//go:build linux

package main

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"drystone/load/internal/harness"
	"drystone/load/internal/must"
	"drystone/load/internal/process"
)

// The loads run as loadUser, and the ordinary client as root.
const (
	loadUser = "app"
	password = "secret"
)

const samplePause = 20 * time.Millisecond

type member struct {
	*harness.Member
	cgroup     cgroup
	metricsURL string
	// baseBytes is what a scrape of the metrics is charged itself.
	baseBytes int
}

func (t *trial) startMembers() {
	program := must.Get(filepath.Abs(must.Get(exec.LookPath(*drystone))))
	certificate := t.writeCertificate()
	t.cluster.Flags = []string{
		"--cert-file=" + certificate, "--key-file=" + certificate, "--peer-auto-tls",
		"--bcrypt-cost=4", "--initial-auth-file=" + t.writeAccounts(),
	}
	size := 1
	if t.isCluster {
		size = 3
		t.cluster.Flags = append(t.cluster.Flags, "--backup-url="+t.backupURL())
	}

	for range size {
		joining := t.cluster.NewMember()
		t.cluster.Join(joining)
		t.members = append(t.members, member{Member: joining, metricsURL: "http://" + t.newAddress(), cgroup: createCgroup(joining.Name)})
	}
	for _, m := range t.members {
		if *limitMiB > 0 {
			m.cgroup.limit(*limitMiB << 20)
		}
		launcher := m.Dir + "-launch"
		m.cgroup.writeLauncher(launcher, program)
		m.Start(launcher, "--listen-metrics-urls="+m.metricsURL)
	}

	for index, m := range t.members {
		t.await(func() error {
			_, err := m.fetch("/readyz")
			return err
		})
		t.members[index].baseBytes = m.metric("drystone_client_bytes")
		clientsMiB := m.metric("drystone_client_bytes_max") >> 20
		must.Hold(*limitMiB == 0 || clientsMiB < *limitMiB, "%s allows clients %d MiB, so it has not noticed its cgroup", m.Name, clientsMiB)
	}
}

func (t *trial) writeAccounts() (path string) {
	accounts := fmt.Appendf(nil, "users:\n  root: {password: %s}\n  %s: {password: %[1]s, roles: [root]}\n", password, loadUser)
	if t.tenants > 0 {
		accounts = append(accounts, "tenants:\n"...)
		for number := range scaled(t.tenants) {
			accounts = fmt.Appendf(accounts, "  tenant-%d: {quota: 1MiB}\n", number)
		}
	}

	path = filepath.Join(t.cluster.Dir, "accounts.yaml")
	must.Do(os.WriteFile(path, accounts, 0o600))
	return path
}

// writeCertificate puts a self-signed certificate and its key into one file. The curve of --auto-tls
// would make thousands of handshakes slow.
func (t *trial) writeCertificate() (path string) {
	key := must.Get(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	template := &x509.Certificate{IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, NotAfter: time.Now().AddDate(1, 0, 0)}
	certificate := &pem.Block{Type: "CERTIFICATE", Bytes: must.Get(x509.CreateCertificate(rand.Reader, template, template, key.Public(), key))}
	private := &pem.Block{Type: "PRIVATE KEY", Bytes: must.Get(x509.MarshalPKCS8PrivateKey(key))}

	path = filepath.Join(t.cluster.Dir, "server.pem")
	must.Do(os.WriteFile(path, append(pem.EncodeToMemory(certificate), pem.EncodeToMemory(private)...), 0o600))
	return path
}

func (t *trial) backupURL() string { return "file://" + filepath.Join(t.cluster.Dir, "backup") }

func (t *trial) newAddress() string { return hostPort(t.cluster.NewURL()) }

func hostPort(url string) string {
	_, address, _ := strings.Cut(url, "://")
	return address
}

// sampleMembers records the peak of the members' memory, and fails as soon as one has ended.
func (t *trial) sampleMembers() {
	for t.pause(samplePause) {
		for _, m := range t.members {
			must.Hold(!m.Process.HasEnded(), "%s has ended", m.Name)
			t.result.anonymousBytes = max(t.result.anonymousBytes, m.cgroup.anonymousBytes())
		}
	}
}

// awaitNoCharges comes after all clients and proxies have closed their connections.
func (t *trial) awaitNoCharges() {
	for _, m := range t.members {
		t.await(func() error {
			if bytes := m.metric("drystone_client_bytes") - m.baseBytes; bytes > 0 {
				return fmt.Errorf("%s still charges %d bytes to clients that have left", m.Name, bytes)
			}
			return nil
		})
	}
}

// stopMembers also removes their cgroups.
func (t *trial) stopMembers() {
	process.KillAll()
	t.cluster.Stop()

	for _, m := range t.members {
		if m.Process != nil {
			t.result.residentBytes = max(t.result.residentBytes, m.Process.PeakKiB<<10)
		}
		t.result.oomKills += m.cgroup.oomKills()
		must.Do(os.Remove(m.cgroup.dir))
	}
}

func (m member) fetch(path string) ([]byte, error) {
	client := http.Client{Timeout: process.Timeout, Transport: &http.Transport{DisableKeepAlives: true}}
	response, err := client.Get(m.metricsURL + path)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()

	if response.StatusCode != http.StatusOK {
		return nil, errors.New(path + ": " + response.Status)
	}
	return io.ReadAll(response.Body)
}

func (m member) metric(name string) int { return numberOf(name, must.Get(m.fetch("/metrics"))) }
