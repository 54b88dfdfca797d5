//go:build linux

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"drystone/load/internal/must"
)

// cgroup is a memory cgroup of version 1 or 2.
type cgroup struct {
	dir        string
	isVersion1 bool
}

// parentCgroup returns the nearest cgroup that can have children with a memory limit.
func parentCgroup() cgroup {
	own := string(must.Get(os.ReadFile("/proc/self/cgroup")))
	pathAfter := func(marker string) (string, bool) {
		_, rest, found := strings.Cut(own, marker)
		path, _, _ := strings.Cut(rest, "\n")
		return path, found
	}
	if path, found := pathAfter(":memory:/"); found {
		return cgroup{filepath.Join("/sys/fs/cgroup/memory", path), true}
	}

	// In version 2, a cgroup with processes cannot pass a controller to its children.
	path, _ := pathAfter("0::/")
	for dir := filepath.Join("/sys/fs/cgroup", path); dir != "/sys/fs"; dir = filepath.Dir(dir) {
		controllers, _ := os.ReadFile(filepath.Join(dir, "cgroup.subtree_control")) // it may not exist
		if strings.Contains(string(controllers), "memory") {
			return cgroup{dir, false}
		}
	}
	panic(must.Failure("no cgroup delegates the memory controller"))
}

func createCgroup(name string) cgroup {
	c := parentCgroup()
	c.dir = filepath.Join(c.dir, fmt.Sprintf("drystone-test-%d-%s", os.Getpid(), name))
	err := os.Mkdir(c.dir, 0o755)
	must.Hold(err == nil, "cannot create a cgroup, which needs root: %v", err)
	return c
}

// limit also forbids swapping, which would hide an excess.
func (c cgroup) limit(bytes int) {
	memoryFile, swapFile := "memory.max", "memory.swap.max"
	swapBytes := 0
	if c.isVersion1 {
		memoryFile, swapFile = "memory.limit_in_bytes", "memory.memsw.limit_in_bytes"
		swapBytes = bytes // the sum of memory and swap
	}

	write := func(file string, value int) {
		must.Do(os.WriteFile(filepath.Join(c.dir, file), []byte(strconv.Itoa(value)), 0))
	}
	write(memoryFile, bytes)
	if _, err := os.Stat(filepath.Join(c.dir, swapFile)); err == nil {
		write(swapFile, swapBytes)
	}
}

// writeLauncher writes a script that runs the program in this cgroup. A member reads its limit
// at startup, so it cannot be moved there afterward.
func (c cgroup) writeLauncher(path, program string) {
	quote := func(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }
	script := fmt.Sprintf("#!/bin/sh\necho $$ >%s && exec %s \"$@\"\n", quote(filepath.Join(c.dir, "cgroup.procs")), quote(program))
	must.Do(os.WriteFile(path, []byte(script), 0o700))
}

// anonymousBytes leaves out the page cache, which fills any limit and which the kernel can drop.
func (c cgroup) anonymousBytes() int {
	if c.isVersion1 {
		return c.read("memory.stat", "rss")
	}
	return c.read("memory.stat", "anon")
}

func (c cgroup) oomKills() int {
	if c.isVersion1 {
		return c.read("memory.oom_control", "oom_kill")
	}
	return c.read("memory.events", "oom_kill")
}

func (c cgroup) read(file, name string) int {
	return numberOf(name, must.Get(os.ReadFile(filepath.Join(c.dir, file))))
}

// numberOf finds the line "NAME NUMBER" in a cgroup's file or in metrics.
func numberOf(name string, text []byte) int {
	for line := range strings.Lines(string(text)) {
		if number, found := strings.CutPrefix(line, name+" "); found {
			return int(must.Get(strconv.ParseFloat(strings.TrimSpace(number), 64)))
		}
	}
	panic(must.Failure(name + " is not reported"))
}
