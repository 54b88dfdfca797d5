//go:build linux

package main

import (
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"strings"
	"syscall"
	"time"

	"drystone/load/internal/harness"
	"drystone/load/internal/must"
	"drystone/load/internal/process"
)

// cluster has the three first members, and the two that join later.
type cluster struct {
	*harness.Cluster
	// listed is what settle saw last.
	listed       map[*harness.Member]listing
	clientsBegan time.Time
}

// status is the output of `migrate status`.
type status struct {
	IsOpen    bool   `json:"open_to_etcd"`
	NextStep  string `json:"next_step"`
	Obstacles []string
	Members   []listing
}

type listing struct {
	ID, Name, Kind, Role string
	Lag                  int
}

func ctl(args ...string) ([]byte, error) {
	return process.Output("drystone", append([]string{"ctl"}, args...)...)
}

// retry runs a command at a member until it succeeds.
func retry(m *harness.Member, args ...string) {
	process.Await(func() error {
		_, err := ctl(append(args, "--endpoints", m.ClientURL, "--command-timeout=2m")...)
		return err
	})
}

func (c *cluster) migrateCheck() {
	begin("migrate check")
	retry(c.Members[0], "migrate", "check")
}

func startCluster() *cluster {
	flags := []string{fmt.Sprint("--quota-backend-bytes=", int64(8<<30)), "--watch-progress-notify-interval=5s"}
	c := &cluster{
		Cluster: harness.New(harness.Options{Dir: "data", LogDir: ".", Flags: flags}),
		listed:  map[*harness.Member]listing{},
	}
	// The API server is given all endpoints at its start.
	for range 5 {
		c.NewMember()
	}
	for _, m := range c.All[:3] {
		c.Join(m)
	}
	for _, m := range c.Members {
		start(m, "etcd", "new")
	}
	c.settle()
	return c
}

func start(m *harness.Member, program, state string) {
	m.Start(program, "--initial-cluster-state="+state, fmt.Sprint("--memory-mlock=", *mlock && program == "etcd"))
	// The report of peak memory tells founders from members that joined.
	m.Process.Name = fmt.Sprintf("%s-%s-%s", m, program, state)
}

// settle waits until all members have caught up and agree, and notes their ids and roles.
func (c *cluster) settle() (s status) {
	const lagMax = 100
	process.Await(func() error {
		text, err := ctl("migrate", "status", "-w", "json",
			"--endpoints", c.Members[0].ClientURL+","+c.Members[1].ClientURL)
		if err != nil {
			return err
		}
		must.Do(json.Unmarshal(text, &s))
		if len(s.Obstacles) > 0 || len(s.Members) != len(c.Members) || strings.HasPrefix(s.NextStep, "wait") {
			return fmt.Errorf("%d members, obstacles %q, next: %s", len(s.Members), s.Obstacles, s.NextStep)
		}
		for i, m := range c.Members {
			listed := s.Members[i]
			if listed.Name != m.Name || !strings.EqualFold(listed.Kind, m.Program) || listed.Lag > lagMax {
				return fmt.Errorf("%+v", listed)
			}
			c.listed[m] = listed
		}
		return nil
	})
	return s
}

// next chooses a member that does not run program yet, the leader last.
func (c *cluster) next(program string) (chosen *harness.Member) {
	c.settle()
	for _, m := range c.Members {
		if m.Program != program && (chosen == nil || c.listed[chosen].Role == "leader") {
			chosen = m
		}
	}
	return chosen
}

func (c *cluster) replaceAll(program string, learner *harness.Member) {
	c.replaceByLearner(program, learner)
	for range 2 {
		c.replaceInPlace(program, c.next(program))
	}
}

func (c *cluster) replaceByLearner(program string, m *harness.Member) {
	begin("add %s as %s learner", m, program)
	retry(c.Members[0], "member", "add", m.Name, "--learner", "--peer-urls", m.PeerURL)
	c.Join(m)
	start(m, program, "existing")
	c.settle()
	snapshots := regexp.MustCompile(`installed a snapshot|"applied snapshot"`).FindAllString(m.Log(), -1)
	verdict(len(snapshots) > 0, "snapshots that %s installed: %d", m, len(snapshots))
	reconnected := reconnectDeadline(c.clientsBegan)
	c.migrateCheck()

	begin("promote %s", m)
	retry(c.Members[0], "member", "promote", c.listed[m].ID)
	old := c.next(program)
	begin("remove %s, %s %s", old, old.Program, c.listed[old].Role)
	old.Process.MayEnd = true
	retry(m, "member", "remove", c.listed[old].ID)
	old.Process.Wait()
	c.Leave(old)
	cleanUp(reconnected, old.Dir)
}

func (c *cluster) replaceInPlace(program string, m *harness.Member) {
	begin("stop %s, %s %s", m, m.Program, c.listed[m].Role)
	stopped := time.Now()
	m.Stop(syscall.SIGTERM)
	kept := []string{m.Dir + "/member/snap/etcd", m.Dir + "/member/wal/etcd"}
	if program == "etcd" {
		begin("export %s", m)
		export := process.Start(m.Name+"-drystone-export", "drystone", "utl", "export",
			"--data-dir", m.Dir, "--to-data-dir", m.Dir+".etcd")
		export.Wait()
		must.Hold(export.Cmd.ProcessState.Success(), "%v", export.Cmd.ProcessState)
		kept = []string{m.Dir + ".drystone"}
		must.Do(os.Rename(m.Dir, kept[0]))
		must.Do(os.Rename(m.Dir+".etcd", m.Dir))
	}
	begin("start %s as %s in place", m, program)
	start(m, program, "existing")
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
