//go:build linux

package main

import (
	"fmt"
	"log"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"drystone/load/internal/harness"
	"drystone/load/internal/must"
	"drystone/load/internal/process"
)

const (
	soakObjects = 1000
	// growthMax is the most that the last third of a soak may use, relative to the third before it.
	growthMax = 1.25
)

// soak is a cluster with its clients. Only the first step restarts the first member, so a leak would show there.
type soak struct {
	cluster
	backupURL string
	database  *database
	objects   *objects
}

type soakStep struct {
	name string
	run  func(s *soak, victim *harness.Member)
}

// soakSteps has an odd length, so that each step meets both victims.
var soakSteps = []soakStep{
	{"killing the leader", func(s *soak, m *harness.Member) {
		s.lead(m)
		m.Stop(syscall.SIGKILL)
		time.Sleep(10 * time.Second)
		m.Start("drystone")
	}},
	{"a switchover in Patroni", func(s *soak, _ *harness.Member) { s.database.switchOver() }},
	{"freezing the leader", func(s *soak, m *harness.Member) {
		s.lead(m)
		must.Do(m.Process.Cmd.Process.Signal(syscall.SIGSTOP))
		time.Sleep(15 * time.Second)
		must.Do(m.Process.Cmd.Process.Signal(syscall.SIGCONT))
	}},
	{"a snapshot and a defrag", func(s *soak, _ *harness.Member) {
		// As with etcdctl, a snapshot comes from one endpoint.
		cluster{&harness.Cluster{All: s.Members[:1]}}.ctl("snapshot", "save", "snapshot.db")
		s.ctl("defrag", "--cluster")
	}},
	{"a planned restart", func(s *soak, m *harness.Member) {
		process.Await(func() error { return s.try("member", "can-stop", m.Name) })
		m.Stop(syscall.SIGTERM)
		m.Start("drystone")
	}},
	{"verifying the backup", func(s *soak, _ *harness.Member) {
		must.Get(process.Output("drystone", "utl", "backup", "verify", "--max-age=1m", s.backupURL))
	}},
	{"replacing a member", func(s *soak, m *harness.Member) {
		s.ctl("member", "replace", m.Name, "--yes")
		s.awaitNoFindings()
		for _, pattern := range []string{"member/replaced-*", "member/wal/replaced-*"} {
			for _, old := range must.Get(filepath.Glob(filepath.Join(m.Dir, pattern))) {
				must.Do(os.RemoveAll(old))
			}
		}
	}},
}

// runSoak fails if an acknowledged write is lost, if there are two primaries, or if memory or disk use keeps growing.
func runSoak() {
	s := &soak{backupURL: "file://" + must.Get(filepath.Abs("backup"))}
	retention := historyAge.String()
	// Small caches fill early, so that they do not look like a leak.
	s.cluster = found("soak", 3, "--bcrypt-cost=4", "--auto-compaction-retention="+retention,
		"--value-cache-bytes=1048576", "--block-cache-bytes=4194304", "--write-buffer-bytes=4194304",
		"--backup-url="+s.backupURL, "--backup-retention="+retention, "--backup-base-interval="+retention)

	var stopDatabase func()
	s.database, stopDatabase = startDatabase(s.cluster, "patroni")
	defer stopDatabase()
	s.objects = &objects{server: startAPIServer(s.cluster, 1, s.Endpoints()...), acknowledged: map[string]int{}}
	defer repeat(*writePause, s.objects.write)()

	end := time.Now().Add(*soakTime)
	s.perform(soakStep{"killing all members", (*soak).killAll}, nil)
	usedKB := map[string][]int{}
	for n := 0; time.Now().Before(end); n++ {
		s.perform(soakSteps[n%len(soakSteps)], s.Members[1+n%2])
		now := s.measure()
		log.Printf("  in kB: %v", now)
		for what, size := range now {
			usedKB[what] = append(usedKB[what], size)
		}
	}

	// Use can level off only after history has begun to expire.
	if shortest := *historyAge * 6; *soakTime < shortest {
		log.Printf("a soak of less than %v is too short to show whether use levels off", shortest)
		return
	}
	for what, samples := range usedKB {
		checkLevel(what, samples)
	}
}

func (s *soak) perform(step soakStep, victim *harness.Member) {
	time.Sleep(*stepPause)
	step.run(s, victim)
	// This comes first, because later writes would hide a lost one.
	s.objects.check(step.name)
	s.awaitNoFindings()
	s.database.check(step.name)
}

func (s *soak) awaitNoFindings() {
	process.Await(func() error { return s.try("cluster", "status") })
}

func (s *soak) lead(m *harness.Member) {
	process.Await(func() error { return s.try("move-leader", m.Name) })
}

func (s *soak) killAll(*harness.Member) {
	for _, m := range s.Members {
		m.Stop(syscall.SIGKILL)
	}
	for _, m := range s.Members {
		m.Start("drystone")
	}
}

// measure returns what the first member and the backup use, in kB. The WAL's segments would hide the rest in a sum.
func (s *soak) measure() map[string]int {
	m := s.Members[0]
	status := must.Get(os.ReadFile(fmt.Sprintf("/proc/%d/status", m.Process.Cmd.Process.Pid)))
	_, memory, _ := strings.Cut(string(status), "RssAnon:")
	return map[string]int{
		"memory": firstNumber(memory), "backup": diskKB("backup"),
		"store": diskKB(filepath.Join(m.Dir, "member/store")), "WAL": diskKB(filepath.Join(m.Dir, "member/wal")),
	}
}

func diskKB(dir string) int {
	var text []byte
	// du fails if a file disappears while it runs.
	process.Await(func() (err error) {
		text, err = process.Output("du", "-sk", "--exclude=LOG*", dir)
		return err
	})
	return firstNumber(string(text))
}

func firstNumber(text string) int {
	return must.Get(strconv.Atoi(strings.Fields(text)[0]))
}

func checkLevel(what string, samplesKB []int) {
	third := len(samplesKB) / 3
	must.Hold(third > 0, "there are too few samples; lower -step-pause")
	middle, last := slices.Max(samplesKB[third:2*third]), slices.Max(samplesKB[2*third:])
	must.Hold(float64(last) <= growthMax*float64(middle), "the %s keeps growing, in kB: %v", what, samplesKB)
	log.Printf("the %s peaked at %d kB in the middle third, and at %d kB in the last", what, middle, last)
}

// objects are config maps that get rising numbers in turn.
type objects struct {
	server apiServer

	mutex        sync.Mutex
	acknowledged map[string]int
	writes       int
}

func (o *objects) write(n int) {
	name := fmt.Sprint("soak", n%soakObjects)
	err := o.server.Call("PATCH", "configmaps/"+name, fmt.Sprintf(`{"data":{"n":"%d"}}`, n), nil)
	o.mutex.Lock()
	_, wasWritten := o.acknowledged[name]
	o.mutex.Unlock()
	if hasStatus(err, http.StatusNotFound) {
		must.Hold(!wasWritten, "%s has disappeared", name)
		err = o.server.create(name, fmt.Sprint(n))
	}
	if err != nil {
		return
	}

	o.mutex.Lock()
	defer o.mutex.Unlock()
	o.acknowledged[name] = n
	o.writes++
}

func (o *objects) snapshot() (acknowledged map[string]int, writes int) {
	o.mutex.Lock()
	defer o.mutex.Unlock()
	return maps.Clone(o.acknowledged), o.writes
}

// check waits for another write, and fails if a list lacks one that was acknowledged.
func (o *objects) check(after string) {
	_, before := o.snapshot()
	process.Await(func() error {
		if _, writes := o.snapshot(); writes == before {
			return fmt.Errorf("the API server has acknowledged no write after %s", after)
		}
		return nil
	})

	acknowledged, writes := o.snapshot()
	var list struct{ Items []configMap }
	process.Await(func() error { return o.server.Call("GET", "configmaps", "", &list) })
	for _, item := range list.Items {
		n, err := strconv.Atoi(item.Data["n"])
		if err == nil && n >= acknowledged[item.Metadata.Name] {
			delete(acknowledged, item.Metadata.Name)
		}
	}
	must.Hold(len(acknowledged) == 0, "after %s, the API server lacks these writes: %v", after, acknowledged)
	log.Printf("after %s, the API server has lost none of %d acknowledged writes", after, writes)
}
