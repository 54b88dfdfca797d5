//go:build linux

// Package process runs the servers and commands of a test. It panics if that cannot go on.
package process

import (
	"bytes"
	"context"
	"fmt"
	"log"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"drystone/load/internal/must"
)

// Timeout limits each wait and command.
var Timeout time.Duration

// Env is the environment of all programs. If it is nil, they get this program's.
var Env []string

var (
	startedMutex sync.Mutex
	started      []*Process
)

// All returns every process that was started.
func All() []*Process {
	startedMutex.Lock()
	defer startedMutex.Unlock()
	return slices.Clone(started)
}

// KillAll ends every process that still runs.
func KillAll() {
	for _, p := range All() {
		p.Kill()
	}
}

// Command prepares a program that does not outlive this one.
func Command(ctx context.Context, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Env = Env
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return cmd
}

type Process struct {
	Name    string
	Cmd     *exec.Cmd
	MayEnd  bool
	ended   chan struct{}
	PeakKiB int // may be read after the end
}

// Start runs a program that logs to NAME.log.
func Start(name, program string, args ...string) *Process {
	file := must.Get(os.Create(name + ".log"))
	defer file.Close()
	cmd := Command(context.Background(), program, args...)
	cmd.Stdout = file
	cmd.Stderr = file
	must.Do(cmd.Start())
	p := &Process{Name: name, Cmd: cmd, ended: make(chan struct{})}
	startedMutex.Lock()
	defer startedMutex.Unlock()
	started = append(started, p)
	go p.measure()
	return p
}

// measure polls /proc, because the peak that wait4 reports includes the parent's memory.
func (p *Process) measure() {
	defer close(p.ended)
	exit := make(chan error)
	go func() { exit <- p.Cmd.Wait() }()
	for {
		select {
		case <-exit:
			return
		case <-time.After(100 * time.Millisecond):
			status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.Cmd.Process.Pid))
			if _, peak, found := strings.Cut(string(status), "VmHWM:"); found {
				must.Get(fmt.Sscan(peak, &p.PeakKiB))
			}
		}
	}
}

func (p *Process) HasEnded() bool {
	select {
	case <-p.ended:
		return true
	default:
		return false
	}
}

func (p *Process) Wait() {
	p.MayEnd = true
	select {
	case <-p.ended:
	case <-time.After(Timeout):
		panic(p.Name + " does not end")
	}
}

func (p *Process) Kill() {
	_ = p.Cmd.Process.Kill() // it may have ended
	p.Wait()
}

func Output(program string, args ...string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(context.Background(), Timeout)
	defer cancel()
	var stderr bytes.Buffer
	cmd := Command(ctx, program, args...)
	cmd.Stderr = &stderr
	text, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s %v: %w: %s%s", program, args, err, text, &stderr)
	}
	return text, err
}

// Await repeats try until it succeeds. It gives up at once when a server has crashed.
func Await(try func() error) {
	deadline := time.Now().Add(Timeout)
	lastLog := time.Now()
	for err := try(); err != nil; err = try() {
		must.Hold(time.Now().Before(deadline), "timeout: %v", err)
		for _, p := range All() {
			must.Hold(p.MayEnd || !p.HasEnded(), "%v has ended", p.Name)
		}
		if time.Since(lastLog) > 30*time.Second {
			log.Print("  waiting: ", err)
			lastLog = time.Now()
		}
		time.Sleep(500 * time.Millisecond)
	}
}
