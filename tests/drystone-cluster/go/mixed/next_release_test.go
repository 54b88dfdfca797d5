package mixed

import (
	"os"
	"path/filepath"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"drystone/load/internal/must"
)

const downgradeAdvice = "etcdctl downgrade enable 3.7"

func TestNextRelease(t *testing.T) {
	if minor != 8 {
		t.Fatalf("needs etcd 3.8, not 3.%d", minor)
	}
	t.Parallel()
	defer report(t)
	c := newCluster(t, shortLog...)
	x, y, z := c.threeEtcds()
	x.populate()
	importFrom := func(m *member) error {
		return errOf(run(drystone, "utl", "import", "--from-data-dir", m.Dir, "--data-dir", m.Dir+".new"))
	}
	var d *member

	row(t, "before a downgrade every way in is refused with that advice", func() {
		x.migrate("check", false, downgradeAdvice)
		d = x.addLearner()
		contains(d.failsToStart(drystone), downgradeAdvice)
		x.remove(d)
		z.stop()
		contains(z.failsToStart(drystone), downgradeAdvice)
		refused(importFrom(z), downgradeAdvice)
		restore := []string{"utl", "snapshot", "restore", z.Dir + "/member/snap/db", "--skip-hash-check"}
		refused(errOf(run(drystone, append(restore, "--data-dir", z.Dir+".restored")...)), downgradeAdvice)
		z.start(etcd)
	})
	row(t, "after it check passes", func() {
		eventually(func() {
			must.Get(x.Downgrade(ctx, &pb.DowngradeRequest{Action: pb.DowngradeRequest_ENABLE, Version: "3.7"}))
		})
		c.hasVersion(7)
		x.migrate("check", true, "save a snapshot")
	})
	row(t, "Drystone joins, and leads", func() {
		d = x.addLearner()
		d.start(drystone)
		d.promote(x.client, x)
		d.lead()
		d.put("led", "by Drystone")
		c.holds("led", "by Drystone")
		c.holds("held", "leased")
	})
	row(t, "its data is imported and converted, also without the .snap files", func() {
		for _, m := range []*member{z, y, x} {
			m.stop()
			for _, file := range must.Get(filepath.Glob(m.Dir + "/member/snap/*.snap")) {
				must.Do(os.Remove(file))
			}
			must.Do(importFrom(m))
			m.start(drystone)
			c.holds("held", "leased")
		}
	})
	row(t, "the downgrade ends with the last etcd, and finish closes the cluster", func() {
		d.migrate("finish", true, "closed to etcd")
		eventually(func() { same(d.status().DowngradeInfo.GetEnabled(), false) })
		c.hasVersion(7)
	})
}
