//go:build linux

package main

import (
	"context"
	"fmt"
	"io"
	"os"

	"drystone/load/internal/must"
)

// runLeaders brings back earlier states while Patroni and two controller managers keep running. Each state names
// other leaders than the current ones, or none. The current leaders must stay, and must be replaced when they die.
func runLeaders() {
	const patroniTenant = "patroni"
	c := found("store", 3, "--bcrypt-cost=4")
	api := startAPIServer(c, 1, c.Endpoints()...)
	d, stop := startDatabase(c, patroniTenant)
	defer stop()

	api.ensureCreated("saved")
	c.saveSnapshot("first.db")
	api.ensureDeleted("configmaps/saved")
	managers := startControllers(api)
	d.switchOver()

	check := func(after string, hasSaved bool) {
		api.checkLists(map[string]bool{"saved": hasSaved})
		managers.check(after)
		primary := d.primary
		d.check(after)
		must.Hold(d.primary == primary, "after %s, %s is no longer the primary", after, primary.name)
	}
	failOver := func() {
		d.failOver()
		managers.failOver()
	}

	c.ctl("cluster", "restore", "first.db", "--yes")
	check("a restore", true)
	failOver()

	c.ctl("cluster", "rollback", "--yes")
	check("a rollback", false)
	revision := c.revision()
	failOver()

	api.ensureCreated("saved")
	for _, tenant := range []string{api.tenant, patroniTenant} {
		c.ctl("tenant", "restore", tenant, "--to", fmt.Sprint(revision), "--yes")
	}
	check("a tenant restore", false)
	failOver()
}

func (c cluster) saveSnapshot(file string) {
	root := connect("root", c.Endpoints()[0])
	defer root.Close()
	// After this read, the member has every acknowledged write.
	must.Get(root.Get(context.Background(), "any"))

	snapshot := must.Get(root.SnapshotWithVersion(context.Background())).Snapshot
	defer snapshot.Close()
	must.Do(os.WriteFile(file, must.Get(io.ReadAll(snapshot)), 0o600))
}

func (c cluster) revision() int64 {
	root := connect("root", c.Endpoints()...)
	defer root.Close()
	return must.Get(root.Get(context.Background(), "any")).Header.Revision
}
