//go:build linux

package main

import (
	"log"
	"strings"
	"time"
)

func checkStatefulSetGuide() {
	const definitions, prepare, convert, finish, rollBack, repair = 0, 1, 2, 3, 4, 5
	blocks := readGuide("statefulset", 6)
	shell := terminal(func(commands string) (string, error) { return run("bash", "-c", blocks[definitions]+commands) })

	installStatefulSet(realEtcd, "null")
	for _, pod := range []string{"etcd-0", "etcd-1", "etcd-2"} {
		await(pod, func() bool { return strings.Contains(sh("kubectl logs $1", pod), "ready to serve client requests") })
	}
	startWorkload()
	shell.do(blocks[prepare])

	shell.migrate(blocks[convert], 3)
	shell.migrate(blocks[rollBack], 0)
	shell.migrate(blocks[convert], 3)
	shell.do(blocks[finish])
	checkWrites("converted twice")

	log.Print("someone restores etcd's image without an export")
	sh(`kubectl set image statefulset/etcd etcd=$1`, realEtcd)
	shell.await(`kubectl get pod etcd-2 | grep -E 'Error|CrashLoopBackOff'`)
	sh(`kubectl logs etcd-2 >etcd-on-converted-volume.log`)
	shell.migrate(blocks[repair], 3)
	time.Sleep(dnsCacheTime)

	shell.migrate(blocks[rollBack], 0)
	checkWrites("rolled back twice")
}
