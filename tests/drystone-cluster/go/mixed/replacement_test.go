package mixed

import (
	"fmt"
	"maps"
	"net/http"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// What each program logs when it has received a snapshot.
const snapshotInDrystone, snapshotInEtcd = "received and saved a snapshot", "applied snapshot"

// populate puts records into most buckets.
func (m *member) populate() {
	m.lease(1, 9000)
	ok(m.attach("held", 1))
	m.addUser("u0")
	m.permit("u0", authpb.Permission_READ, "a", "b")
	m.remove(m.addLearner())
	m.putMany(30)
	m.compact()
	m.putMany(30)
}

func (m *member) reopen() {
	m.migrate(fmt.Sprint("reopen --to 3.", minor), true, fmt.Sprint("open to etcd 3.", minor))
	m.cluster.hasVersion(minor)
}

func TestReplacement(t *testing.T) {
	t.Parallel()
	defer report(t)
	c := newCluster(t, shortLog...)
	e := c.one(etcd)
	e.populate()
	var d *member

	row(t, "check passes and changes nothing", func() {
		before := c.equal()
		e.migrate("check", true, "save a snapshot")
		same(maps.Equal(before, c.equal()), true)
	})
	row(t, "Drystone joins from a snapshot of etcd and shows its progress", func() {
		d = e.addLearner()
		d.start(drystone)
		d.logs(snapshotInDrystone)
		c.holds("held", "leased")
		contains(d.fetch("GET", "/metrics"), `drystone_migration_bytes_total{step="receive"}`)
		e.migrate("status", true, "Next step: promote")
	})
	row(t, "finish is refused while a member runs etcd", func() {
		d.promote(e.client, e)
		d.migrate("finish", false, "runs etcd")
	})
	row(t, "the version is held after the last etcd has left", func() {
		d.remove(e)
		d.restart(drystone)
		d.migrate("status", true, fmt.Sprint("open to etcd 3.", minor))
		contains(c.send(must(http.NewRequest("GET", d.peerURL+"/version", nil))), fmt.Sprintf(`"etcdserver":"3.%d.`, minor))
		c.hasVersion(minor)
	})
	row(t, "finish closes the cluster and raises its version", func() {
		d.migrate("finish", true, "closed to etcd")
		c.hasVersion(7)
		d.put("closed", "written")
	})
	row(t, "after reopen etcd joins from a snapshot of Drystone", func() {
		d.reopen()
		e = d.addLearner()
		e.start(etcd)
		e.logs(snapshotInEtcd)
		c.holds("closed", "written")
	})
	row(t, "etcd restarts from that snapshot and goes on alone", func() {
		e.restart(etcd)
		e.promote(d.client, d)
		c.equal()
		e.remove(d)
		ok(e.revoke(1))
		c.holds("held", "")
	})
}

func TestFoundedByDrystone(t *testing.T) {
	t.Parallel()
	defer report(t)
	c := newCluster(t)
	d := c.one(drystone)
	e := d.addLearner()

	row(t, "a closed cluster refuses etcd and logs why", func() {
		e.launch(etcd)
		if minor < 7 {
			// It sees the cluster's version, and never connects as a member.
			eventually(func() { contains(e.log(), "incompatible with current running cluster") })
		} else {
			d.logs("closed to etcd: run `drystone ctl migrate reopen`")
		}
		same(d.listed(e).Name, "")
		e.kill()
		d.remove(e)
	})
	row(t, "no snapshot is sent that exceeds the quota in etcd's format", func() {
		d.reopen()
		d.restart(drystone, "--quota-backend-bytes=8000")
		e = d.addLearner()
		e.launch(etcd)
		d.logs("raise --quota-backend-bytes on all members")
		same(strings.Contains(e.log(), snapshotInEtcd), false)
	})
	row(t, "with a higher quota etcd gets a snapshot although the log is whole", func() {
		d.restart(drystone)
		e.ready()
		e.logs(snapshotInEtcd)
		c.holds("first", "original")
	})
}

func TestRefusals(t *testing.T) {
	t.Parallel()
	defer report(t)
	c := newCluster(t)
	e := c.one(etcd)

	row(t, "a directory with an alarm is refused and etcd starts again", func() {
		e.alarm(pb.AlarmRequest_ACTIVATE, e.id, pb.AlarmType_NOSPACE)
		e.migrate("check", false, "alarm disarm")
		e.stop()
		contains(e.failsToStart(drystone), "has the alarm NOSPACE")
		e.start(etcd)
		e.alarm(pb.AlarmRequest_DEACTIVATE, e.id, pb.AlarmType_NOSPACE)
		c.holds("first", "original")
	})
	if minor > 5 {
		row(t, "a database whose members are not those of raft is refused", func() {
			wrong := newCluster(t).one(etcd)
			wrong.tamper("members", `"name"`, `"isLearner":true,"name"`)
			contains(wrong.failsToStart(drystone), "disagree about member")
		})
		row(t, "Drystone neither joins nor converts during a downgrade", func() {
			must(e.Downgrade(ctx, &pb.DowngradeRequest{Action: pb.DowngradeRequest_ENABLE, Version: fmt.Sprint("3.", minor-1)}))
			contains(e.addLearner().failsToStart(drystone), "cancel its downgrade")
			e.stop()
			contains(e.failsToStart(drystone), "a downgrade is in progress")
		})
	}
	if *unsupported != "" {
		row(t, "an unsupported etcd is refused with the remedy", func() {
			old := newCluster(t).one(*unsupported)
			old.migrate("check", false, "upgrade it to 3.5.26")
			contains(old.addLearner().failsToStart(drystone), "upgrade it to 3.5.26")
		})
	}
}
