//go:build linux

package main

import (
	"fmt"

	"drystone/load/internal/must"
)

// checkContainerGuide migrates m1, for which the guide's commands are written, beside two etcd members.
func checkContainerGuide() {
	const inspect, convert, rollBack = 0, 1, 2
	blocks := readGuide("container", 3)

	for _, number := range []string{"1", "2", "3"} {
		must.Get(node("docker", number))
		nodeTerminal(number, "image="+realEtcd).do(`
			docker run --detach --name etcd --volume /etcd-data --network host --restart always $image \
				etcd --name m$N --data-dir /etcd-data \
				--{listen,advertise}-client-urls=http://10.0.0.$N:2379 \
				--{listen,initial-advertise}-peer-urls=http://10.0.0.$N:2380 \
				--initial-cluster m1=http://10.0.0.1:2380,m2=http://10.0.0.2:2380,m3=http://10.0.0.3:2380`)
	}
	shell := nodeTerminal("1", "export ETCDCTL_ENDPOINTS=http://10.0.0.1:2379")
	shell.await("ctl put before 0 && ctl migrate check")
	shell.do(blocks[inspect])

	for round := 1; round <= 2; round++ {
		shell.migrate(blocks[convert], 1)
		shell.expectRefusal(blocks[convert], "converted already")
		shell.do(fmt.Sprintf("ctl put round%d %[1]d", round))
		checkImage(shell)

		shell.migrate(blocks[rollBack], 0)
		shell.expectRefusal(blocks[rollBack], "etcd-old")
	}
	values := shell.do("ctl get '' --prefix --print-value-only")
	must.Hold(values == "0\n1\n2", "the values are %q", values)
}

// checkImage covers what installers and operators expect of the running container.
func checkImage(shell terminal) {
	shell.do("pgrep -x etcd")
	shell.do("docker cp etcd:/usr/local/bin/etcdctl . && ./etcdctl endpoint health")
	hour := shell.do("docker exec --env TZ=America/New_York etcd date --date @0 +%H")
	must.Hold(hour == "19", "the image has no time zones")
}
