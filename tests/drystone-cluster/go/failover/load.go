//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"drystone/load/internal/harness"
	"drystone/load/internal/must"
)

// load sends requests to its members in turn, on a schedule that does not wait for answers.
type load struct {
	history
	members []*harness.Member
	lease   clientv3.LeaseID
	locked  sync.Map
	cancel  context.CancelFunc
	running sync.WaitGroup
}

// startLoad adds, to 40 writes, 4 linearizable reads, 2 renewals and 1 lock.
func startLoad(members []*harness.Member, writesPerSecond int) *load {
	ctx, cancel := context.WithCancel(context.Background())
	l := &load{history: history{failures: map[string]int{}}, members: members, cancel: cancel}
	first, done := context.WithTimeout(ctx, harness.RequestTimeout)
	defer done()
	l.lease = must.Get(members[0].Client().Grant(first, 3600)).ID
	must.Do(l.write(first, members[0], 0))
	pause := time.Second / time.Duration(writesPerSecond)
	l.running.Go(func() { l.repeat(ctx, "write", pause, l.write) })
	l.running.Go(func() { l.repeat(ctx, "read", 10*pause, l.read) })
	l.running.Go(func() { l.repeat(ctx, "renewal", 20*pause, l.renew) })
	l.running.Go(func() { l.repeat(ctx, "lock", 40*pause, l.lock) })
	return l
}

// stop waits for all requests that were sent.
func (l *load) stop() {
	l.cancel()
	l.running.Wait()
}

func (l *load) repeat(ctx context.Context, kind string, pause time.Duration, send func(context.Context, *harness.Member, int) error) {
	for n, began := 1, time.Now(); ; n++ {
		select {
		case <-ctx.Done():
			return
		case <-time.After(time.Until(began.Add(time.Duration(n) * pause))):
		}
		l.running.Go(func() {
			ctx, cancel := context.WithTimeout(context.Background(), harness.RequestTimeout)
			defer cancel()
			l.count(kind, send(ctx, l.members[n%len(l.members)], n))
		})
	}
}

func (l *load) write(ctx context.Context, m *harness.Member, n int) error {
	key, sent := fmt.Sprintf("%s%08d", keyPrefix, n), time.Now()
	response, err := m.Client().Put(ctx, key, valueOf(key))
	if err == nil {
		l.acknowledge(key, response.Header.Revision, sent)
	}
	return err
}

// read asks for the latest write that any member has acknowledged.
func (l *load) read(ctx context.Context, m *harness.Member, _ int) error {
	writes := l.acknowledged()
	latest := writes[len(writes)-1:]
	response, err := m.Client().Get(ctx, latest[0].key)
	if err == nil {
		l.compare(m, latest, response)
	}
	return err
}

func (l *load) renew(ctx context.Context, m *harness.Member, _ int) error {
	_, err := m.Client().KeepAliveOnce(ctx, l.lease)
	if errors.Is(err, rpctypes.ErrLeaseNotFound) {
		l.wrongAnswer("%s does not find the lease", m.Dir)
	}
	return err
}

// Four requests in a row want the same lock, so that one that fails blocks only three others.
func (l *load) lock(ctx context.Context, m *harness.Member, n int) error {
	session, err := concurrency.NewSession(m.Client(), concurrency.WithContext(ctx))
	if err != nil {
		return err
	}
	defer session.Orphan()
	name := fmt.Sprint("lock/", n/4)
	if err := concurrency.NewMutex(session, name).Lock(ctx); err != nil {
		return err
	}
	if _, isHeld := l.locked.Swap(name, true); isHeld {
		l.wrongAnswer("%s has two holders", name)
	}
	time.Sleep(120 * time.Millisecond)
	l.locked.Delete(name)
	_, err = m.Client().Revoke(ctx, session.Lease())
	return err
}
