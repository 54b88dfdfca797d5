//go:build linux

package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"

	"drystone/load/internal/must"
	"drystone/load/internal/process"
)

// requestTimeout is longer than the 7 s after which the servers give up.
const requestTimeout = 10 * time.Second

// repairLevel is the feature level of fast elections and repairs.
const repairLevel = 4

// member is one server, with a client that talks only to it.
type member struct {
	dir, url string
	command  []string
	logs     []string
	process  *process.Process
	client   *clientv3.Client
	relay    *relay
}

func connect(url string) *clientv3.Client {
	pause := 100 * time.Millisecond
	redial := grpc.WithConnectParams(grpc.ConnectParams{
		Backoff:           backoff.Config{BaseDelay: pause, Multiplier: 1, MaxDelay: pause},
		MinConnectTimeout: requestTimeout,
	})
	return must.Get(clientv3.New(clientv3.Config{
		Endpoints: []string{url}, Logger: zap.NewNop(), DialOptions: []grpc.DialOption{redial},
	}))
}

func (m *member) start() {
	name := fmt.Sprintf("%s-%02d", m.dir, len(m.logs))
	m.logs = append(m.logs, name+".log")
	m.process = process.Start(name, m.command[0], m.command[1:]...)
}

func (m *member) signal(signal syscall.Signal) {
	must.Hold(!m.process.HasEnded(), "%s has ended", m.process.Name)
	m.process.MayEnd = true
	must.Do(m.process.Cmd.Process.Signal(signal))
}

func (m *member) restart(signal syscall.Signal) {
	m.signal(signal)
	m.process.Wait()
	m.start()
}

func (m *member) status() (*clientv3.StatusResponse, error) {
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	return m.client.Status(ctx, m.url)
}

// repairs counts those of all its starts.
func (m *member) repairs() (count int) {
	for _, name := range m.logs {
		count += strings.Count(string(must.Get(os.ReadFile(name))), "repairing this member")
	}
	return count
}

// sound fails unless the member serves and reports no damage.
func (m *member) sound() error {
	if _, err := m.get("/health"); err != nil || m.command[0] != *drystone {
		return err
	}
	metrics, err := m.get("/metrics")
	for line := range strings.Lines(metrics) {
		name, text, _ := strings.Cut(strings.TrimSpace(line), " ")
		value, _ := strconv.ParseFloat(text, 64)
		switch name {
		case "drystone_feature_level":
			if value < repairLevel {
				return fmt.Errorf("%s: feature level %s", m.dir, text)
			}
		case "drystone_log_damaged", "drystone_digest_set_aside":
			if value != 0 {
				return fmt.Errorf("%s: %s is %s", m.dir, name, text)
			}
		}
	}
	return err
}

func (m *member) get(path string) (string, error) {
	response, err := (&http.Client{Timeout: 2 * time.Second}).Get(m.url + path)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return "", fmt.Errorf("%s: %s answers %s", m.dir, path, body)
	}
	return string(body), err
}
