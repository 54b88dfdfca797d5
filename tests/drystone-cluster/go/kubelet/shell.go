//go:build linux

package main

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"time"

	"drystone/load/internal/must"
	"drystone/load/internal/process"
)

// patience exceeds the kubelet's longest back-off for a container that keeps failing.
const patience = 8 * time.Minute

func run(program string, args ...string) (string, error) {
	var stderr bytes.Buffer
	cmd := process.Command(context.Background(), program, args...)
	cmd.Stderr = &stderr
	text, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%w: %s%s", err, text, &stderr)
	}
	return strings.TrimSpace(string(text)), err
}

func try(script string, args ...string) (string, error) {
	return run("bash", append([]string{"-ec", script, "bash"}, args...)...)
}

func sh(script string, args ...string) string { return must.Get(try(script, args...)) }

func succeeded(_ string, err error) bool { return err == nil }

func await(what string, isDone func() bool) {
	for start := time.Now(); !isDone(); time.Sleep(2 * time.Second) {
		must.Hold(time.Since(start) < patience, "timeout: %v", what)
	}
}

func expectError(err error, message string) {
	must.Hold(err != nil && strings.Contains(err.Error(), message), "expected %v, got %v", message, err)
}
