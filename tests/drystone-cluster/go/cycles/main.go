//go:build linux

// Cycles measures what the lives of pods cost a member, with etcd's Go client. Each phase is charged
// with the work that the server does until it is idle again. It needs drystone and etcd in PATH.
//
//	cycles          compares the servers, with plain and with encrypted values
//	cycles -churn   replaces workloads for that long, and fails if Drystone's store keeps growing
package main

import (
	"flag"
	"fmt"
	"log"
	"slices"
	"strings"
	"time"

	"drystone/load/internal/must"
	"drystone/load/internal/podgen"
	"drystone/load/internal/process"
)

var (
	podCount  = flag.Int("pods", 30_000, "live pods")
	rate      = flag.Int("rate", 500, "pod writes per second")
	cycle     = flag.Duration("cycle", 10*time.Second, "time between compactions; each keeps one cycle of history")
	runs      = flag.Int("runs", 5, "runs of each server, in turns; the median is printed")
	servers   = flag.String("servers", "etcd,drystone", "programs to compare")
	churnTime = flag.Duration("churn", 0, "run the churn test for this long instead")
	objects   = flag.String("objects", podgen.TemplatesPath, "the pod templates")
)

const (
	cycleCount = 2
	// growthMax compares the peak size in the last third of the churn with the peak in the second third.
	growthMax = 1.15
)

var rows = []string{
	"fill, µs of CPU per pod",
	"whole cycles, µs of CPU per write",
	"of which compactions",
	"written to disk, KB per write",
	"read from disk, KB per write",
	"p99 from a write to its event, ms",
	"list, µs of CPU per pod",
	"store with history, MB",
	"anonymous memory, MB",
}

func main() {
	flag.DurationVar(&process.Timeout, "timeout", 5*time.Minute, "limit for each wait")
	flag.Parse()
	must.Hold(flag.NArg() == 0 && *podCount >= writers && *rate > 0 && *runs > 0 && *cycle >= time.Second,
		"use at least -pods=%d, -rate=1, -runs=1 and -cycle=1s, and no other arguments", writers)
	must.Hold(*churnTime == 0 || *churnTime >= 3**cycle, "-churn needs at least three cycles")
	defer process.KillAll()

	templates := podgen.ReadTemplates(*objects)
	if *churnTime > 0 {
		churn(templates)
		return
	}
	compare("pods", podgen.Generator{Templates: templates})
	compare("encrypted pods", podgen.Generator{Templates: templates, IsEncrypted: true})
}

func compare(title string, pods podgen.Generator) {
	programs := strings.Split(*servers, ",")
	results := map[string][][]float64{}
	for run := range *runs {
		for _, program := range programs {
			log.Printf("%s, run %d: %s", title, run+1, program)
			results[program] = append(results[program], measure(program, pods))
		}
	}

	fmt.Printf("| %s | %s |\n|---%s|\n", title, strings.Join(programs, " | "), strings.Repeat("|---", len(programs)))
	for row, name := range rows {
		fmt.Printf("| %s |", name)
		for _, program := range programs {
			var values []float64
			for _, result := range results[program] {
				values = append(values, result[row])
			}
			fmt.Printf(" %.1f |", percentile(values, 50))
		}
		fmt.Println()
	}
	fmt.Println()
}

// measure returns a figure for each row.
func measure(program string, pods podgen.Generator) []float64 {
	s := startServer(program)
	defer s.stop()
	l := newLoad(s.cluster, pods)
	defer l.close()

	fill := s.cost(l.fill)
	l.startWatchers()
	// Both servers begin with their files in the page cache.
	s.warm()

	var writing, compacting, size float64
	written, read := s.counter("io", "write_bytes"), s.counter("io", "read_bytes")
	for range cycleCount {
		older := l.revision()
		writing += s.cost(l.runCycle)
		size = s.storeMB()
		compacting += s.cost(func() { l.compact(older) })
	}
	// This removes the last cycle too, so every write is charged with its removal.
	compacting += s.cost(func() { l.compact(l.revision()) })
	written, read = s.counter("io", "write_bytes")-written, s.counter("io", "read_bytes")-read

	count, writes := float64(*podCount), float64(l.writes.Load())
	return []float64{
		fill / count, (writing + compacting) / writes, compacting / writes,
		written / writes / 1e3, read / writes / 1e3, l.eventDelay(99),
		s.cost(l.list) / count, size, s.counter("status", "RssAnon") / 1e3,
	}
}

func churn(templates []podgen.Template) {
	s := startServer("drystone")
	defer s.stop()
	l := newLoad(s.cluster, podgen.Generator{Templates: templates})
	defer l.close()
	l.fill()

	var peaks [3]float64
	for began := time.Now(); time.Since(began) < *churnTime; {
		third := min(2, 3*time.Since(began) / *churnTime)
		older := l.revision()
		l.runCycle()
		size := s.storeMB()
		peaks[third] = max(peaks[third], size)
		l.compact(older)
		log.Printf("%d writes: store %.1f MB, memory %.0f MB", l.writes.Load(), size, s.counter("status", "RssAnon")/1e3)
	}

	l.list()
	fmt.Printf("peak size in each third: %.1f MB\n", peaks)
	must.Hold(peaks[2] <= growthMax*peaks[1], "the store keeps growing")
}

func percentile(values []float64, percent int) float64 {
	slices.Sort(values)
	return values[len(values)*percent/100]
}
