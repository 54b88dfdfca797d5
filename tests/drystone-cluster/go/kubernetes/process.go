//go:build linux

package main

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"
)

var processes []*process

type process struct {
	name    string
	cmd     *exec.Cmd
	mayEnd  bool
	ended   chan struct{}
	peakKiB int // may be read after the end
}

// start runs a program that logs to NAME.log and does not outlive this one.
func start(name, program string, args ...string) *process {
	file := must(os.Create(name + ".log"))
	defer file.Close()
	cmd := exec.Command(program, args...)
	cmd.Stdout, cmd.Stderr = file, file
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	check(cmd.Start())
	p := &process{name: name, cmd: cmd, ended: make(chan struct{})}
	processes = append(processes, p)
	go p.measure()
	return p
}

// measure polls /proc, because the peak that wait4 reports includes the parent's memory.
func (p *process) measure() {
	defer close(p.ended)
	exit := make(chan error)
	go func() { exit <- p.cmd.Wait() }()
	for {
		select {
		case <-exit:
			return
		case <-time.After(100 * time.Millisecond):
			status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.cmd.Process.Pid))
			if _, peak, found := strings.Cut(string(status), "VmHWM:"); found {
				must(fmt.Sscan(peak, &p.peakKiB))
			}
		}
	}
}

func (p *process) hasEnded() bool {
	select {
	case <-p.ended:
		return true
	default:
		return false
	}
}

func (p *process) wait() {
	p.mayEnd = true
	select {
	case <-p.ended:
	case <-time.After(*patience):
		panic(p.name + " does not end")
	}
}

func (p *process) kill() {
	_ = p.cmd.Process.Kill() // it may have ended
	p.wait()
}

func output(program string, args ...string) ([]byte, error) {
	ctx, cancel := limited()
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
