//go:build linux

package main

import (
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"log"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"drystone/load/internal/must"
	"drystone/load/internal/process"
)

// strandedRound leaves the primary on the old cluster until the replica has been promoted on the new one.
const strandedRound = 3

// database is a Patroni cluster, and the rows that it has acknowledged.
type database struct {
	primary, replica *postgres
	committed        atomic.Int64

	mutex   sync.Mutex
	commits []commit // in order of acknowledgment
}

type commit struct {
	row, node string
	// timeline has eight hex digits, and grows with every promotion.
	timeline     string
	begun, ended time.Time
}

// startDatabase runs Patroni as a new tenant, and clients that try to write to both PostgreSQL servers.
func startDatabase(c cluster, tenant string) (d *database, stop func()) {
	c.addTenant(tenant, "100MiB")
	c.setPassword(tenant)
	// As in etcd, the JSON gateway refuses certificates that have a common name.
	issueFor("nameless", pkix.Name{Organization: []string{"patroni"}})

	var stops []func()
	stop = func() {
		for _, it := range stops {
			defer it()
		}
	}
	err := must.Attempt(func() {
		first := startPostgres("pg1", c, tenant)
		stops = append(stops, first.stop)
		process.Await(first.checkPrimary)
		process.Await(func() error {
			_, err := first.query("create table if not exists ledger (id text)")
			return err
		})
		second := startPostgres("pg2", c, tenant)
		stops = append(stops, second.stop)

		d = &database{primary: first, replica: second}
		for _, node := range []*postgres{first, second} {
			stops = append(stops, repeat(200*time.Millisecond, func(n int) { d.insert(node, n) }))
		}
		d.check("startup")
	})
	if err != nil {
		stop()
		must.Do(err)
	}
	return d, stop
}

// runPatroni restores and moves Patroni's tenant.
func runPatroni() {
	l := newLifecycle("patroni")
	d, stop := startDatabase(l.home, l.tenant)
	defer stop()

	for round := range faultRounds + 1 {
		l.restore(round, d.switchOver)
		d.check(fmt.Sprint("restore ", round))

		if round == strandedRound {
			l.move(round, d.replica.store)
			process.Await(d.replica.checkPrimary)
			awaitMore("commits after the failover", &d.committed, 20)
			d.primary.store.point(l.home.Endpoints()...)
		} else {
			l.move(round, d.primary.store, d.replica.store)
		}
		d.check(fmt.Sprint("move ", round))
	}
}

func (d *database) insert(node *postgres, n int) {
	row, begun := fmt.Sprint(node.name, "-", n), time.Now()
	timeline, err := node.query(
		"insert into ledger values ('" + row + "') returning left(pg_walfile_name(pg_current_wal_lsn()), 8)")
	if err != nil {
		return
	}

	d.mutex.Lock()
	defer d.mutex.Unlock()
	d.commits = append(d.commits, commit{row, node.name, timeline, begun, time.Now()})
	d.committed.Add(1)
}

func (d *database) switchOver() {
	request := fmt.Sprintf(`{"leader":%q,"candidate":%q}`, d.primary.name, d.replica.name)
	process.Await(func() error {
		if d.replica.checkPrimary() == nil {
			return nil
		}
		_, err := d.primary.rest("POST", "/switchover", request)
		return errors.Join(err, d.replica.checkPrimary())
	})
	d.check("a switchover")
}

// failOver kills the primary, and starts it again when the replica has taken over.
func (d *database) failOver() {
	d.primary.stop()
	process.Await(d.replica.checkPrimary)
	d.primary.start()
	d.check("a failover")
}

// settle waits until both nodes have acted on the store's current state, and replication is running.
func (d *database) settle() {
	nextLoop := time.Now().Add(time.Second)
	process.Await(func() error {
		d.checkOnePrimary()
		if d.replica.checkPrimary() == nil {
			d.primary, d.replica = d.replica, d.primary
		}
		err := errors.Join(d.primary.checkStoreSeen(nextLoop), d.replica.checkStoreSeen(nextLoop), d.primary.checkPrimary())
		if err != nil {
			return err
		}
		state, err := d.primary.query("select state from pg_stat_replication where application_name = '" + d.replica.name + "'")
		if err == nil && state != "streaming" {
			err = fmt.Errorf("the replication state of %s is %q", d.replica.name, state)
		}
		return err
	})
	awaitMore("commits", &d.committed, 2)
}

func (d *database) acknowledged() []commit {
	d.mutex.Lock()
	defer d.mutex.Unlock()
	return slices.Clone(d.commits)
}

// checkOnePrimary fails if a node accepted a write after the other had committed on the same timeline or a later one.
func (d *database) checkOnePrimary() {
	firsts := map[string]commit{}
	for _, c := range d.acknowledged() {
		for _, first := range firsts {
			overlaps := c.node != first.node && c.timeline <= first.timeline && c.begun.After(first.ended)
			must.Hold(!overlaps, "two primaries: %s was committed on timeline %s at %v, after %s on timeline %s at %v",
				c.row, c.timeline, c.begun, first.row, first.timeline, first.ended)
		}
		if _, isKnown := firsts[c.timeline]; !isKnown {
			firsts[c.timeline] = c
		}
	}
}

func (d *database) check(after string) {
	var commits []commit
	var text string
	process.Await(func() (err error) {
		d.settle()
		commits = d.acknowledged()
		text, err = d.primary.query("select id from ledger")
		return err
	})
	d.checkOnePrimary()

	rows := slices.Sorted(strings.FieldsSeq(text))
	var lost []string
	for _, c := range commits {
		if _, isFound := slices.BinarySearch(rows, c.row); !isFound {
			lost = append(lost, c.row)
		}
	}
	must.Hold(len(lost) == 0, "after %s, %s lacks %d committed rows: %v", after, d.primary.name, len(lost), lost)
	log.Printf("after %s, %s is the only primary and has all %d committed rows", after, d.primary.name, len(commits))
}
