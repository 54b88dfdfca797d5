// Habits uses a cluster in one of the ways in which programs use etcd's Go client, beside a light
// client, and prints what both saw as JSON. Its caller is tests/drystone-conformance/src/habits.rs.
package main

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
)

// habit is one way to use a cluster. Its streams and clients stay open after it has returned, until
// the light client has all its answers.
type habit struct {
	// needs stores the keys that the habit reads.
	needs func(*trial)
	run   func(*trial)
}

var habits = map[string]habit{
	"leases":      {run: keepLeases},
	"watches":     {run: watchMany},
	"fan-outs":    {run: cancelFanOuts},
	"deadlines":   {run: missDeadlines},
	"large-reads": {needs: largeValues, run: readLargeValues},
	"small-puts":  {run: putAtOnce},
	"big-puts":    {run: putLargeAtOnce},
	"pages":       {needs: pageOfValues, run: readPages},
	"slow":        {needs: largeValues, run: readSlowly},
	"mixed":       {needs: largePage, run: mixOnOneConnection},
	"mixed-small": {needs: largePage, run: mixOnOneConnection},
	"connections": {run: connectForEachCall},
	"reconnects":  {run: reconnect},

	lightHabit:       {run: runLight},
	"renew-leader":   {run: func(t *trial) { renew(t, t.leader) }},
	"renew-follower": {run: func(t *trial) { renew(t, t.follower) }},
	"calm":           {run: func(t *trial) { time.Sleep(t.duration) }},
	"lists":          {needs: manyPairs, run: loopLists},
	"keys-only":      {needs: manyPairs, run: loopKeysOnly},
	"large-pages":    {needs: largePage, run: loopLargePages},
	"old-watches":    {needs: largePage, run: loopOldWatches},
	"large-puts":     {run: loopLargePuts},
	"unread-watches": {run: leaveWatchesUnread},
}

// member is a server, or the proxy in front of it.
type member struct {
	endpoint string
	// pid is the server's.
	pid int
	// control is for preparations and checks. Its errors are not counted.
	control *client
}

// trial is one run of a habit.
type trial struct {
	size     int
	duration time.Duration
	timeout  time.Duration
	tls      *tls.Config
	// prefix is for keys that no other trial on the cluster uses.
	prefix           string
	leader, follower member
	// ctx ends with the trial.
	ctx context.Context

	mu      sync.Mutex
	ended   bool
	Errors  map[string]int     `json:"errors"`
	Figures map[string]float64 `json:"figures"`
}

func main() {
	log.SetFlags(0)
	t := &trial{Errors: map[string]int{}, Figures: map[string]float64{}}
	endpoints := flag.String("endpoints", "", "client addresses of the members, with commas")
	pids := flag.String("pids", "", "their processes, in the same order; one habit pauses a follower")
	certs := flag.String("certs", "", "for TLS: the folder of ca.crt, client.crt and client.key")
	flag.IntVar(&t.size, "size", 1, "how many leases, watches, calls, keys or clients")
	flag.DurationVar(&t.duration, "duration", 2*time.Second, "how long a loop runs; the TTL of leases")
	flag.DurationVar(&t.timeout, "timeout", 5*time.Second, "deadline of a single small call")
	flag.Parse()
	chosen, found := habits[flag.Arg(0)]
	if !found || flag.NArg() != 1 || t.size < 1 {
		log.Fatalf("give a --size above 0, and one of %v", slices.Sorted(maps.Keys(habits)))
	}
	if *certs != "" {
		file := func(name string) string { return filepath.Join(*certs, name) }
		info := transport.TLSInfo{TrustedCAFile: file("ca.crt"), CertFile: file("client.crt"), KeyFile: file("client.key")}
		t.tls = must(info.ClientConfig())
		t.tls.VerifyConnection = requirePostQuantum
	}
	t.ctx = context.Background()
	t.prefix = fmt.Sprintf("%s/%d/", flag.Arg(0), time.Now().UnixNano())
	members := t.members(strings.Split(*endpoints, ","), strings.Split(*pids, ","))

	if chosen.needs != nil {
		t.survey(members)
		chosen.needs(t)
	}
	term := t.survey(members)
	var end context.CancelFunc
	t.ctx, end = context.WithCancel(t.ctx)
	stop := func() {}
	if flag.Arg(0) != lightHabit {
		stop = t.spawnLight()
	}
	chosen.run(t)
	stop()
	t.mu.Lock()
	t.ended = true
	t.mu.Unlock()
	end()
	if elections := t.survey(members) - term; elections > 0 {
		t.Errors["election"] = int(elections)
	}
	check(json.NewEncoder(os.Stdout).Encode(t))
}

// requirePostQuantum fails a handshake unless the member has taken the key share that Go offers first.
func requirePostQuantum(state tls.ConnectionState) error {
	if state.CurveID != tls.X25519MLKEM768 || state.HelloRetryRequest {
		return fmt.Errorf("the key exchange is %v; HelloRetryRequest: %v", state.CurveID, state.HelloRetryRequest)
	}
	return nil
}

func (t *trial) members(endpoints, pids []string) []member {
	if len(endpoints) < 2 || len(pids) != len(endpoints) {
		log.Fatal("give --endpoints and --pids of the same two or more members")
	}
	members := make([]member, len(endpoints))
	for n, endpoint := range endpoints {
		members[n] = member{endpoint: endpoint, pid: must(strconv.Atoi(pids[n]))}
		if members[n].pid < 1 {
			log.Fatalf("--pids: %d is not a process", members[n].pid)
		}
		members[n].control = t.connect(members[n])
		members[n].control.uncounted.Store(true)
	}
	return members
}

// survey finds the leader and a follower, and returns the term.
func (t *trial) survey(members []member) (term uint64) {
	insist("find the leader", func(ctx context.Context) error {
		leaders := 0
		for _, m := range members {
			status, err := m.control.status(ctx)
			if err != nil {
				return err
			}
			term = max(term, status.RaftTerm)
			if status.Leader == status.Header.MemberId {
				t.leader = m
				leaders++
			} else {
				t.follower = m
			}
		}
		if leaders != 1 {
			return errors.New("there is none")
		}
		return nil
	})
	return term
}

// insist repeats a step of a preparation or check for a minute, and then ends the program.
func insist(what string, step func(context.Context) error) {
	ctx, done := context.WithTimeout(context.Background(), time.Minute)
	defer done()
	for err := step(ctx); err != nil; err = step(ctx) {
		time.Sleep(100 * time.Millisecond)
		if ctx.Err() != nil {
			log.Fatalf("cannot %s: %v", what, err)
		}
	}
}

// each calls work with every number below count, at most `atOnce` at a time, and waits for all.
func each(count, atOnce int, work func(n int)) {
	var all sync.WaitGroup
	slots := make(chan struct{}, atOnce)
	for n := range count {
		slots <- struct{}{}
		all.Go(func() {
			work(n)
			<-slots
		})
	}
	all.Wait()
}

// check does not panic as package must does, because the caller puts all of standard error into its report.
func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}
