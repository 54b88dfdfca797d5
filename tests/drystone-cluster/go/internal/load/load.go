// Package load sends requests to a cluster with etcd's own client, counts the errors that the client
// returns, and has a ledger check each answer.
//
// Run waits for each answer before the next request, on a fixed set of keys, as kube-apiserver does.
// StartSteady does not wait, and writes each key once, so that it can measure a pause of writes.
package load

import (
	"context"
	"io"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"drystone/load/internal/ledger"
)

// retryPause is waited after an error, so that a member that is away is not asked in a tight loop.
const retryPause = 100 * time.Millisecond

// Target is a client, of one member or of several, with a name for the texts of faults.
type Target struct {
	Name   string
	Client *clientv3.Client
}

// Options apply to every load.
type Options struct {
	// Targets get the requests in turns.
	Targets []Target
	// Prefix is that of all keys that are written and checked.
	Prefix string
	// Timeout limits each request.
	Timeout time.Duration
	// Output gets a line for each error and fault, unless it is nil.
	Output io.Writer
}

type load struct {
	Options
	log    *log
	ledger *ledger.Ledger
}

func newLoad(options Options) *load {
	log := newLog(options.Output)
	return &load{Options: options, log: log, ledger: ledger.New(log.wrong)}
}

func (l *load) target(n int) Target {
	return l.Targets[n%len(l.Targets)]
}

// request is not cut off when the load ends: that would be an error of our own.
func (l *load) request() (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.Background(), l.Timeout)
}

// get reads a key, and has the answer checked.
func (l *load) get(ctx context.Context, target Target, key string) error {
	read := l.ledger.Reading(key)
	answer, err := target.Client.Get(ctx, key)
	if err == nil {
		l.ledger.Answered(read, target.Name, answer)
	}
	return err
}

// sleep waits, and returns false when the context ended.
func sleep(ctx context.Context, pause time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(pause):
		return ctx.Err() == nil
	}
}
