//go:build linux

package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"drystone/load/internal/must"
	"drystone/load/internal/process"
)

// patroniConfig has the shortest TTL that Patroni accepts. With use_proxies, Patroni stays on the
// forwarder instead of discovering the members.
const patroniConfig = `scope: trial
name: $name
restapi: {listen: "$api", connect_address: "$api"}
etcd3:
  hosts: ["$store"]
  use_proxies: true
  protocol: https
  cacert: $home/ca.crt
  cert: $home/nameless.crt
  key: $home/nameless.key
  username: $tenant
  password: $password
bootstrap:
  dcs:
    ttl: 20
    loop_wait: 1
    retry_timeout: 5
    maximum_lag_on_failover: 1073741824
    postgresql: {use_pg_rewind: true, use_slots: false, parameters: {wal_keep_size: 512MB}}
  initdb: [no-sync, {locale: C}, {encoding: UTF8}]
postgresql:
  listen: "$address"
  connect_address: "$address"
  bin_dir: $bin
  data_dir: $home/data
  pgpass: $home/pgpass
  basebackup: [{checkpoint: fast}, no-sync]
  authentication:
    superuser: {username: postgres, password: $password}
    replication: {username: replicator, password: $password}
  pg_hba: [host all all 127.0.0.1/32 trust, host replication all 127.0.0.1/32 trust]
  parameters: {unix_socket_directories: "$home", shared_buffers: 16MB, fsync: "off"}
`

// nobody is the user and group that run PostgreSQL if this program runs as root.
const nobody = 65534

// postgres is a PostgreSQL server under Patroni.
type postgres struct {
	name, home, bin string
	address, api    string
	store           *forwarder
	patroni         *process.Process
}

func startPostgres(name string, c cluster, tenant string) *postgres {
	installed := must.Get(filepath.Glob("/usr/lib/postgresql/*/bin/initdb"))
	must.Hold(len(installed) > 0, "PostgreSQL is missing: install the package postgresql")
	p := &postgres{
		name: name, home: must.Get(filepath.Abs(name)), bin: filepath.Dir(slices.Max(installed)),
		address: hostPort(c.NewURL()), api: hostPort(c.NewURL()), store: startForwarder(c.Endpoints()...),
	}

	config := strings.NewReplacer("$name", name, "$home", p.home, "$bin", p.bin, "$address", p.address,
		"$api", p.api, "$store", p.store.address, "$tenant", tenant, "$password", password).Replace(patroniConfig)
	must.Do(os.Mkdir(p.home, 0o700))
	must.Do(os.WriteFile(filepath.Join(p.home, "patroni.yml"), []byte(config), 0o600))
	must.Get(process.Output("cp", "ca.crt", "nameless.crt", "nameless.key", p.home))
	if os.Geteuid() == 0 {
		must.Do(os.Chmod(".", 0o711))
		must.Get(process.Output("chown", "-R", fmt.Sprintf("%d:%d", nobody, nobody), p.home))
	}

	p.start()
	return p
}

func (p *postgres) start() {
	p.patroni = process.Start(p.name, "setpriv", p.unprivileged(must.Get(exec.LookPath("patroni")), "patroni.yml")...)
}

// unprivileged returns setpriv's arguments for a command. With SIGTERM, Patroni also stops PostgreSQL
// if this program is killed.
func (p *postgres) unprivileged(command ...string) []string {
	args := []string{"--pdeathsig=TERM"}
	if os.Geteuid() == 0 {
		args = append(args, fmt.Sprint("--reuid=", nobody), fmt.Sprint("--regid=", nobody), "--clear-groups")
	}
	return slices.Concat(args, []string{"/usr/bin/env", "-i", "-C", p.home, "HOME=" + p.home, "PATH=/usr/bin:/bin"}, command)
}

// stop kills Patroni, so that its keys stay until they expire. PostgreSQL first sends its last commits to the replica.
func (p *postgres) stop() {
	p.patroni.Kill()
	// This fails if the server is not running.
	_, _ = process.Output("setpriv", p.unprivileged(p.bin+"/pg_ctl", "stop", "-D", "data", "-m", "fast")...)
}

func (p *postgres) query(statement string) (string, error) {
	uri := "postgresql://postgres@" + p.address + "/postgres?connect_timeout=5&sslmode=disable&gssencmode=disable"
	text, err := process.Output(p.bin+"/psql", "-XqAt", "-d", uri, "-c", statement)
	return strings.TrimSpace(string(text)), err
}

// rest calls Patroni's REST API.
func (p *postgres) rest(method, path, body string) ([]byte, error) {
	request := must.Get(http.NewRequest(method, "http://"+p.api+path, strings.NewReader(body)))
	response, err := (&http.Client{Timeout: time.Minute}).Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s%s: %s: %s", p.name, path, response.Status, text)
	}
	return text, err
}

func (p *postgres) checkPrimary() error {
	_, err := p.rest("GET", "/primary", "")
	return err
}

// checkStoreSeen fails unless Patroni has read the store after this time.
func (p *postgres) checkStoreSeen(after time.Time) error {
	text, err := p.rest("GET", "/patroni", "")
	if err != nil {
		return err
	}
	var status struct {
		LastSeen int64 `json:"dcs_last_seen"`
	}
	must.Do(json.Unmarshal(text, &status))
	if status.LastSeen <= after.Unix() {
		return fmt.Errorf("%s has not read the store recently: %s", p.name, text)
	}
	return nil
}
