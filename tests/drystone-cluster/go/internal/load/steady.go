package load

import (
	"context"
	"crypto/sha256"
	"fmt"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"drystone/load/internal/ledger"
)

// Steady sends requests to its targets in turn, on a schedule that does not wait for answers.
// Each target is one member.
type Steady struct {
	*load
	schedule *Schedule
	lease    clientv3.LeaseID

	mutex  sync.Mutex
	writes []Write
}

// Write is an acknowledged write of a steady load.
type Write struct {
	Key            string
	Sent, Answered time.Time
}

// ValueOf returns what a steady load writes to a key. It is long enough to be found in a file.
func ValueOf(key string) string {
	return fmt.Sprintf("%x", sha256.Sum256([]byte(key)))
}

// StartSteady adds, to 40 writes, 4 linearizable reads, 2 renewals and 1 lock. It returns after the
// first write. No key may be below the prefix before.
func StartSteady(options Options, writesPerSecond int) (*Steady, error) {
	s := &Steady{load: newLoad(options)}
	ctx, done := s.request()
	defer done()
	lease, err := s.Targets[0].Client.Grant(ctx, 3600)
	if err != nil {
		return nil, err
	}
	s.lease = lease.ID
	if err := s.write(ctx, s.Targets[0], 0); err != nil {
		return nil, err
	}
	pause := time.Second / time.Duration(writesPerSecond)
	s.schedule = NewSchedule()
	s.every("write", pause, s.write)
	s.every("read", 10*pause, s.read)
	s.every("renewal", 20*pause, s.renew)
	s.every("lock", 40*pause, s.lock)
	return s, nil
}

// Stop waits for all requests that were sent.
func (s *Steady) Stop() {
	s.schedule.Stop()
}

// Writes returns those that are acknowledged so far, in the order of their answers.
func (s *Steady) Writes() []Write {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	return s.writes
}

// Verify has all keys and the hash of each target checked. It returns an error if one does not
// answer. Wrong answers are in the result.
func (s *Steady) Verify() error {
	ctx, done := s.request()
	defer done()
	read := s.ledger.ReadingAll()
	var hashes []ledger.Hash
	// Two members that differ are a fault even if the third does not answer.
	defer func() { s.ledger.CheckHashes(read.Revision, hashes) }()
	for _, target := range s.Targets {
		keys, err := target.Client.Get(ctx, s.Prefix, clientv3.WithPrefix())
		if err != nil {
			return fmt.Errorf("keys of %s: %w", target.Name, err)
		}
		s.ledger.Answered(read, target.Name, keys)
		hash, err := target.Client.HashKV(ctx, target.Client.Endpoints()[0], read.Revision)
		if err != nil {
			return fmt.Errorf("hash of %s: %w", target.Name, err)
		}
		hashes = append(hashes, ledger.Hash{Member: target.Name, Answer: hash})
	}
	return nil
}

func (s *Steady) every(request string, period time.Duration, send func(context.Context, Target, int) error) {
	s.schedule.Every(period, func(n int) {
		ctx, done := s.request()
		defer done()
		if err := send(ctx, s.target(n), n); err != nil {
			s.log.failed(request, err)
		}
		s.log.add(&s.log.result.Scheduled, 1)
	})
}

func (s *Steady) write(ctx context.Context, target Target, n int) error {
	key := fmt.Sprintf("%s%08d", s.Prefix, n)
	value := ValueOf(key)
	write := s.ledger.Sending(key, value)
	sent := time.Now()
	answer, err := target.Client.Put(ctx, key, value)
	if err != nil {
		return err
	}
	// The ledger comes first, so that it expects the write of each read that asks for it.
	s.ledger.Acknowledged(write, answer.Header.Revision)
	s.mutex.Lock()
	defer s.mutex.Unlock()
	s.writes = append(s.writes, Write{Key: key, Sent: sent, Answered: time.Now()})
	return nil
}

// read asks for the latest write that any member has acknowledged.
func (s *Steady) read(ctx context.Context, target Target, _ int) error {
	writes := s.Writes()
	return s.get(ctx, target, writes[len(writes)-1].Key)
}

func (s *Steady) renew(ctx context.Context, target Target, _ int) error {
	_, err := target.Client.KeepAliveOnce(ctx, s.lease)
	s.ledger.Renewed(target.Name, err)
	return err
}

// Four requests in a row want the same lock, so that one that fails blocks only three others.
func (s *Steady) lock(ctx context.Context, target Target, n int) error {
	session, err := concurrency.NewSession(target.Client, concurrency.WithContext(ctx))
	if err != nil {
		return err
	}
	defer session.Orphan()
	name := fmt.Sprint("lock/", n/4)
	if err := concurrency.NewMutex(session, name).Lock(ctx); err != nil {
		return err
	}
	s.ledger.Locked(name)
	time.Sleep(120 * time.Millisecond)
	s.ledger.Unlocking(name)
	_, err = target.Client.Revoke(ctx, session.Lease())
	return err
}
