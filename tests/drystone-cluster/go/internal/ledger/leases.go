package ledger

import (
	"errors"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// Renewed checks the outcome of a renewal of a lease that outlasts the load.
func (l *Ledger) Renewed(source string, err error) {
	if errors.Is(err, rpctypes.ErrLeaseNotFound) {
		l.Wrong(LostLease, "%s does not find the lease", source)
	}
}

// Locked comes after a lock was acquired.
func (l *Ledger) Locked(name string) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	if l.locks[name] {
		l.wrong(TwoHolders, "%s has two holders", name)
	}
	l.locks[name] = true
}

// Unlocking comes before a lock is released.
func (l *Ledger) Unlocking(name string) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	delete(l.locks, name)
}
