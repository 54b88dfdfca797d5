//go:build linux

package main

import (
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"drystone/load/internal/must"
	"drystone/load/internal/process"
)

type cluster struct {
	members      []*member
	clientsBegan time.Time
}

type member struct {
	number            int
	program, id, role string
	process           *process.Process
}

// status is the output of `migrate status`.
type status struct {
	IsOpen    bool   `json:"open_to_etcd"`
	NextStep  string `json:"next_step"`
	Obstacles []string
	Members   []struct {
		ID, Name, Kind, Role string
		Lag                  int
	}
}

func (m *member) String() string    { return fmt.Sprint("m", m.number) }
func (m *member) dir() string       { return "data/" + m.String() }
func (m *member) clientURL() string { return fmt.Sprint("http://127.0.0.1:", 31000+m.number) }
func (m *member) peerURL() string   { return fmt.Sprint("http://127.0.0.1:", 31010+m.number) }

// endpoints lists the three first members and the two that join later.
func endpoints() (urls []string) {
	for number := range 5 {
		urls = append(urls, (&member{number: number}).clientURL())
	}
	return urls
}

func connect(urls ...string) *clientv3.Client {
	return must.Get(clientv3.New(clientv3.Config{Endpoints: urls, Logger: zap.NewNop()}))
}

func ctl(args ...string) ([]byte, error) {
	return process.Output("drystone", append([]string{"ctl"}, args...)...)
}

// retry runs a command at a member until it succeeds.
func (m *member) retry(args ...string) {
	process.Await(func() error {
		_, err := ctl(append(args, "--endpoints", m.clientURL(), "--command-timeout=2m")...)
		return err
	})
}

func (c *cluster) migrateCheck() {
	begin("migrate check")
	c.members[0].retry("migrate", "check")
}

func startCluster() *cluster {
	c := &cluster{members: []*member{{number: 0}, {number: 1}, {number: 2}}}
	for _, m := range c.members {
		c.start(m, "etcd", "new")
	}
	c.settle()
	return c
}

func (c *cluster) start(m *member, program, state string) {
	var peers []string
	for _, peer := range c.members {
		peers = append(peers, peer.String()+"="+peer.peerURL())
	}
	m.program = program
	m.process = process.Start(fmt.Sprintf("%s-%s-%s", m, program, state), program,
		"--name", m.String(), "--data-dir", m.dir(), fmt.Sprint("--memory-mlock=", *mlock && program == "etcd"),
		"--initial-cluster", strings.Join(peers, ","), "--initial-cluster-state", state,
		"--listen-client-urls", m.clientURL(), "--advertise-client-urls", m.clientURL(),
		"--listen-peer-urls", m.peerURL(), "--initial-advertise-peer-urls", m.peerURL(),
		"--quota-backend-bytes", fmt.Sprint(int64(8<<30)), "--watch-progress-notify-interval=5s")
}

// settle waits until all members have caught up and agree, and notes their ids and roles.
func (c *cluster) settle() (s status) {
	const lagMax = 100
	process.Await(func() error {
		text, err := ctl("migrate", "status", "-w", "json",
			"--endpoints", c.members[0].clientURL()+","+c.members[1].clientURL())
		if err != nil {
			return err
		}
		must.Do(json.Unmarshal(text, &s))
		if len(s.Obstacles) > 0 || len(s.Members) != len(c.members) || strings.HasPrefix(s.NextStep, "wait") {
			return fmt.Errorf("%d members, obstacles %q, next: %s", len(s.Members), s.Obstacles, s.NextStep)
		}
		for i, m := range c.members {
			listed := s.Members[i]
			if listed.Name != m.String() || !strings.EqualFold(listed.Kind, m.program) || listed.Lag > lagMax {
				return fmt.Errorf("%+v", listed)
			}
			m.id, m.role = listed.ID, listed.Role
		}
		return nil
	})
	return s
}

// next chooses a member that does not run program yet, the leader last.
func (c *cluster) next(program string) (chosen *member) {
	c.settle()
	for _, m := range c.members {
		if m.program != program && (chosen == nil || chosen.role == "leader") {
			chosen = m
		}
	}
	return chosen
}

func (c *cluster) replaceAll(program string, newNumber int) {
	c.replaceByLearner(program, &member{number: newNumber})
	for range 2 {
		c.replaceInPlace(program, c.next(program))
	}
}

func (c *cluster) replaceByLearner(program string, m *member) {
	begin("add %s as %s learner", m, program)
	c.members[0].retry("member", "add", m.String(), "--learner", "--peer-urls", m.peerURL())
	c.members = append(c.members, m)
	c.start(m, program, "existing")
	c.settle()
	snapshots := regexp.MustCompile(`installed a snapshot|"applied snapshot"`).
		FindAll(must.Get(os.ReadFile(m.process.Name+".log")), -1)
	verdict(len(snapshots) > 0, "snapshots that %s installed: %d", m, len(snapshots))
	reconnected := reconnectDeadline(c.clientsBegan)
	c.migrateCheck()

	begin("promote %s", m)
	c.members[0].retry("member", "promote", m.id)
	old := c.next(program)
	begin("remove %s, %s %s", old, old.program, old.role)
	old.process.MayEnd = true
	m.retry("member", "remove", old.id)
	old.process.Wait()
	c.members = slices.DeleteFunc(c.members, func(it *member) bool { return it == old })
	cleanUp(reconnected, old.dir())
}

func (c *cluster) replaceInPlace(program string, m *member) {
	begin("stop %s, %s %s", m, m.program, m.role)
	stopped := time.Now()
	must.Do(m.process.Cmd.Process.Signal(syscall.SIGTERM))
	m.process.Wait()
	kept := []string{m.dir() + "/member/snap/etcd", m.dir() + "/member/wal/etcd"}
	if program == "etcd" {
		begin("export %s", m)
		export := process.Start(m.String()+"-drystone-export", "drystone", "utl", "export",
			"--data-dir", m.dir(), "--to-data-dir", m.dir()+".etcd")
		export.Wait()
		must.Hold(export.Cmd.ProcessState.Success(), "%v", export.Cmd.ProcessState)
		kept = []string{m.dir() + ".drystone"}
		must.Do(os.Rename(m.dir(), kept[0]))
		must.Do(os.Rename(m.dir()+".etcd", m.dir()))
	}
	begin("start %s as %s in place", m, program)
	c.start(m, program, "existing")
	c.settle()
	reconnected := reconnectDeadline(stopped)
	c.migrateCheck()
	cleanUp(reconnected, kept...)
}

// reconnectDeadline is when all clients will have dialled a member that was down until now.
// gRPC's backoff grows by 60% up to two minutes, with 20% jitter. Without this wait, the next member
// to stop could be the only one that the API server is connected to.
func reconnectDeadline(downSince time.Time) time.Time {
	backoff := min(time.Second+time.Since(downSince)*6/10, 2*time.Minute)
	return time.Now().Add(backoff * 12 / 10)
}

func cleanUp(reconnected time.Time, dirs ...string) {
	begin("delete old files, let clients reconnect")
	for _, dir := range dirs {
		must.Get(os.Stat(dir))
		must.Do(os.RemoveAll(dir))
	}
	time.Sleep(time.Until(reconnected))
}

func (c *cluster) checkHashes(revision int64) {
	ctx, cancel := limited()
	defer cancel()
	var hashes []string
	for _, m := range c.members {
		must.Hold(!m.process.HasEnded(), "%v has ended", m)
		client := connect(m.clientURL())
		defer client.Close()
		must.Get(client.Get(ctx, endKey)) // waits for the last compaction's entry
		hash := must.Get(client.HashKV(ctx, m.clientURL(), revision))
		hashes = append(hashes, fmt.Sprintf("%08x, compacted at %d", hash.Hash, hash.CompactRevision))
	}
	hashes = slices.Compact(hashes)
	verdict(len(hashes) == 1, "HashKV of %v at revision %d: %q", c.members, revision, hashes)
}
