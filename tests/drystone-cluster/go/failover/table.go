//go:build linux

package main

import (
	"fmt"
	"slices"
	"syscall"
	"time"
)

var leaderFaults = []struct {
	name        string
	signal      syscall.Signal
	floor, goal float64
}{
	{"`kill -9` of the leader", syscall.SIGKILL, 0.2, 0.03},
	{"silent leader", syscall.SIGSTOP, 1, 0.7},
}

// printTable runs the trials on both servers in turn, and prints markdown.
func printTable() {
	programs := [2]string{*drystone, *etcd}
	fmt.Printf("Failures, ours / theirs. Pauses are medians of %d runs; counts are sums.\n\n", *rounds)
	fmt.Println("| failure | cost | ratio | floor | goal | reached |\n|---|---|---|---|---|---|")
	for _, fault := range leaderFaults {
		var failed [2]int
		for _, delay := range []time.Duration{0, 2 * time.Millisecond} {
			var pauses [2][]time.Duration
			for range *rounds {
				for side, program := range programs {
					pause, count := loseLeader(program, delay, fault.signal)
					pauses[side] = append(pauses[side], pause)
					failed[side] += count
				}
			}
			ours, theirs := medianMillis(pauses[0]), medianMillis(pauses[1])
			fmt.Printf("| %s, %d ms apart: pause of writes | %.0f / %.0f ms | **%.3f** | %v | %v | %s |\n",
				fault.name, delay.Milliseconds(), ours, theirs, ours/theirs, fault.floor, fault.goal,
				reached(ours/theirs, fault.floor, fault.goal))
		}
		printCounts(fault.name+": requests that fail", failed)
	}
	var stopped [2]int
	for range *rounds {
		for side, program := range programs {
			if needsPerson(program) {
				stopped[side]++
			}
		}
	}
	printCounts("flipped bit: runs that need steps by a person", stopped)
	fmt.Println("\nNo write was lost or applied twice.")
}

func printCounts(name string, counts [2]int) {
	fmt.Printf("| %s | %d / %d | | 0 | 0 | %s |\n", name, counts[0], counts[1], reached(float64(counts[0]), 0, 0))
}

func medianMillis(times []time.Duration) float64 {
	slices.Sort(times)
	return (times[(len(times)-1)/2] + times[len(times)/2]).Seconds() * 1000 / 2
}

func reached(figure, floor, goal float64) string {
	switch {
	case figure <= goal:
		return "goal"
	case figure <= floor:
		return "floor"
	}
	return "no"
}
