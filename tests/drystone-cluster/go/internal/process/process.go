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
	"strings"
	"syscall"
	"time"

	"drystone/load/internal/must"
)

// Timeout limits each wait and command.
var Timeout time.Duration

// All has every process that was started.
var All []*Process

type Process struct {
	Name    string
	Cmd     *exec.Cmd
	MayEnd  bool
	ended   chan struct{}
	PeakKiB int // may be read after the end
}

// Start runs a program that logs to NAME.log and does not outlive this one.
func Start(name, program string, args ...string) *Process {
	file, err := os.Create(name + ".log")
	must.Hold(err == nil, "%v", err)
	defer file.Close()
	cmd := exec.Command(program, args...)
	cmd.Stdout, cmd.Stderr = file, file
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	err = cmd.Start()
	must.Hold(err == nil, "%v", err)
	p := &Process{Name: name, Cmd: cmd, ended: make(chan struct{})}
	All = append(All, p)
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
				_, err := fmt.Sscan(peak, &p.PeakKiB)
				must.Hold(err == nil, "%v", err)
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
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Stderr = &stderr
	text, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s %v: %w: %s%s", program, args, err, text, &stderr)
	}
	return text, err
}

// Await repeats try until it succeeds. It gives up at once when a server has crashed.
func Await(try func() error) {
	deadline, lastLog := time.Now().Add(Timeout), time.Now()
	for err := try(); err != nil; err = try() {
		must.Hold(time.Now().Before(deadline), "timeout: %v", err)
		for _, p := range All {
			must.Hold(p.MayEnd || !p.HasEnded(), "%v has ended", p.Name)
		}
		if time.Since(lastLog) > 30*time.Second {
			log.Print("  waiting: ", err)
			lastLog = time.Now()
		}
		time.Sleep(500 * time.Millisecond)
	}
}
