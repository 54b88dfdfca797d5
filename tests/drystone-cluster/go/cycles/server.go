//go:build linux

package main

import (
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"drystone/load/internal/harness"
	"drystone/load/internal/must"
	"drystone/load/internal/process"
)

// tickMicros is the unit of the CPU times in /proc.
const tickMicros = 10_000

// server is one member, whose use of the machine is measured.
type server struct{ cluster *harness.Cluster }

func startServer(program string) server {
	dir := must.Get(os.MkdirTemp("", "drystone-cycles-"))
	flags := []string{"--quota-backend-bytes=8589934592", "--log-level=error"}
	cluster := harness.Found(program, 1, harness.Options{Dir: dir, Flags: flags})
	process.Await(func() error {
		_, err := cluster.Members[0].AskStatus()
		return err
	})
	return server{cluster}
}

func (s server) stop() {
	s.cluster.Stop()
	must.Do(os.RemoveAll(s.cluster.Dir))
}

// cost returns the microseconds of CPU time from the start of a phase until the server is idle.
func (s server) cost(phase func()) float64 {
	before := s.cpuTicks()
	phase()

	var after float64
	process.Await(func() error {
		after = s.cpuTicks()
		time.Sleep(time.Second)
		if ticks := s.cpuTicks() - after; ticks > 1 {
			return fmt.Errorf("the server still uses %v%% of a CPU", ticks)
		}
		return nil
	})
	return (after - before) * tickMicros
}

func (s server) cpuTicks() float64 {
	fields := s.fieldsAfter("stat", ") ")
	return number(fields[11]) + number(fields[12])
}

func (s server) counter(file, name string) float64 {
	return number(s.fieldsAfter(file, name+":")[0])
}

func (s server) fieldsAfter(file, marker string) []string {
	text := must.Get(os.ReadFile(fmt.Sprintf("/proc/%d/%s", s.cluster.Members[0].Process.Cmd.Process.Pid, file)))
	_, rest, _ := strings.Cut(string(text), marker)
	return strings.Fields(rest)
}

func number(text string) float64 { return must.Get(strconv.ParseFloat(text, 64)) }

func (s server) storeMB() (sum float64) {
	s.eachStoreFile(func(file *os.File) { sum += float64(must.Get(file.Stat()).Size()) / 1e6 })
	return sum
}

func (s server) warm() {
	s.eachStoreFile(func(file *os.File) { must.Get(io.Copy(io.Discard, file)) })
}

// eachStoreFile skips the log, and files that the server deletes meanwhile.
func (s server) eachStoreFile(visit func(*os.File)) {
	must.Do(filepath.WalkDir(s.cluster.Members[0].Dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || filepath.Base(filepath.Dir(path)) == "wal" {
			return err
		}
		if file, err := os.Open(path); err == nil {
			defer file.Close()
			visit(file)
		}
		return nil
	}))
}
