//go:build linux

package main

import (
	"fmt"

	"drystone/load/internal/harness"
	"drystone/load/internal/load"
	"drystone/load/internal/must"
)

func startLoad(members []*harness.Member, writesPerSecond int) *load.Steady {
	return startLoadAt("key/", members, writesPerSecond)
}

func startLoadAt(prefix string, members []*harness.Member, writesPerSecond int) *load.Steady {
	options := load.Options{Prefix: prefix, Timeout: harness.RequestTimeout}
	for _, m := range members {
		options.Targets = append(options.Targets, load.Target{Name: m.Dir, Client: m.Client()})
	}
	return must.Get(load.StartSteady(options, writesPerSecond))
}

// verify returns an error if a member does not answer, and panics if any answer so far was wrong.
func verify(l *load.Steady) error {
	err := l.Verify()
	result := l.Result()
	must.Hold(result.WrongCount == 0, "%d wrong answers: %q", result.WrongCount, result.Wrong[:min(len(result.Wrong), 3)])
	return err
}

// failures counts the failed requests by kind and text.
func failures(result load.Result) map[string]int {
	counts := map[string]int{}
	for _, e := range result.Errors {
		counts[fmt.Sprint(e.Request, ": ", e.Text)] = e.Count
	}
	return counts
}
