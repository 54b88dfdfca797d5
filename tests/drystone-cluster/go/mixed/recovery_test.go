package mixed

import (
	"fmt"
	"maps"
	"os"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/authpb"

	"drystone/load/internal/must"
)

func TestRecovery(t *testing.T) {
	t.Parallel()
	defer report(t)
	c := newCluster(t)
	e, other, d := c.threeEtcds()
	archive := "file://" + c.Dir + "/archive"
	must.Do(os.Mkdir(c.Dir+"/archive", 0o700))
	d.restart(drystone, "--backup-url="+archive, "--backup-interval=1s")

	row(t, "the backup warns while etcd leads", func() {
		eventually(func() { e.lead(); contains(d.Log(), "backup is paused while an etcd member is the leader") })
		eventually(func() {
			e.lead()
			contains(must.Get(run(drystone, "ctl", "--endpoints", d.ClientURL, "migrate", "status")), "backup is paused while an etcd member")
		})
	})
	row(t, "an archive of an open cluster is replayed by etcd's rules into a closed cluster", func() {
		eventually(func() { d.lead(); must.Get(run(drystone, "utl", "backup", "verify", archive)) })
		e.addUser("u0")
		for _, end := range []string{"b", "c", "c"} {
			e.permit("u0", authpb.Permission_READ, "a", end)
		}
		e.lease(1, 9000)
		must.Do(e.txn(put("minus", "written"), read("first", -1)))
		revision, want := fmt.Sprint(e.revision()), c.equal()
		r := newCluster(t).newMember()
		eventually(func() {
			d.lead()
			must.Do(os.RemoveAll(r.Dir))
			must.Get(run(drystone, "utl", "backup", "restore", archive, "--to-revision", revision, "--bump-revision=0", "--data-dir", r.Dir,
				"--name", r.Name, "--initial-cluster", r.Name+"="+r.PeerURL, "--initial-advertise-peer-urls", r.PeerURL))
		})
		r.start(drystone)
		r.migrate("status", true, "closed to etcd")
		got := r.records()
		for _, all := range []records{got, want} {
			maps.DeleteFunc(all, func(key, _ string) bool {
				return strings.HasPrefix(key, "members") || strings.HasPrefix(key, "cluster/")
			})
		}
		must.Hold(maps.Equal(got, want), "only restored: %s\nlost: %s", got.without(want), want.without(got))
		r.stop()
	})
	row(t, "acknowledged writes are read after a leader of either kind is killed", func() {
		for _, pair := range [][2]*member{{d, e}, {e, d}} {
			leader, reader := pair[0], pair[1]
			leader.lead()
			revision := other.put("acknowledged", leader.Name)
			leader.kill()
			must.Hold(reader.revision() >= revision, "%v reads an older revision", reader)
			leader.start(leader.Program)
			c.holds("acknowledged", leader.Name)
		}
	})
	row(t, "an old copy of Drystone's directory recovers under etcd", func() {
		e.lead()
		d.stop()
		must.Get(run("cp", "-a", d.Dir, d.Dir+".old"))
		d.start(drystone)
		d.put("lost", "found")
		c.equal()
		d.stop()
		d.Dir += ".old"
		d.start(drystone)
		c.holds("lost", "found")
	})
	row(t, "auto-join replaces no member and prints the commands", func() {
		d.stop()
		must.Do(os.RemoveAll(d.Dir))
		logged := d.failsToStart(drystone, "--auto-join")
		contains(logged, "does not work while any member runs etcd")
		contains(logged, fmt.Sprintf("member remove %x", d.id))
		same(e.listed(d).ID, d.id)
	})
}
