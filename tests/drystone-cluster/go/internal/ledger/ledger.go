// Package ledger checks the answers that a load gets against its writes. It sends no requests.
//
// It keeps a few numbers for each key, the writes of unknown outcome, and as many events as a watch
// is behind or ahead. A long load on few keys therefore needs no more memory than a short one.
package ledger

import (
	"fmt"
	"slices"
	"sync"
)

// faultsMax bounds how many texts of faults are kept. All are counted.
const faultsMax = 1000

// Rule names something that a correct cluster never does.
type Rule string

const (
	LostWrite     Rule = "an acknowledged write is lost"
	AppliedTwice  Rule = "a write is applied twice"
	WrongValue    Rule = "a key has a value that was not written"
	WrongRevision Rule = "a key has a revision at which it was not written"
	StaleRead     Rule = "a linearizable read is older than an acknowledged write"
	FailedGuard   Rule = "a key changes although nobody wrote it"
	Unreadable    Rule = "a key cannot be read at the end"
	WatchOrder    Rule = "a watch skips, repeats or reorders events"
	MissingEvent  Rule = "a watch does not deliver an acknowledged write"
	HashesDiffer  Rule = "members have different hashes"
	TwoHolders    Rule = "a lock has two holders"
	LostLease     Rule = "a lease ends before its time"
)

// Ledger may be used by many goroutines.
type Ledger struct {
	mutex  sync.Mutex
	report func(text string)
	faults []string
	counts map[Rule]int

	keys map[string]keyState
	// open counts the writes that were sent and not acknowledged. Each may take effect at any time.
	open map[Write]int
	// highest is the highest revision of an acknowledged write.
	highest int64

	watch watchState
	locks map[string]bool
}

// New returns an empty ledger. Unless report is nil, it is called with each fault.
func New(report func(text string)) *Ledger {
	return &Ledger{
		report: report,
		counts: map[Rule]int{},
		keys:   map[string]keyState{},
		open:   map[Write]int{},
		locks:  map[string]bool{},
	}
}

// Wrong notes a fault that the caller has found.
func (l *Ledger) Wrong(rule Rule, format string, args ...any) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	l.wrong(rule, format, args...)
}

func (l *Ledger) wrong(rule Rule, format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	l.counts[rule]++
	if len(l.faults) < faultsMax {
		l.faults = append(l.faults, text)
	}
	if l.report != nil {
		l.report(text)
	}
}

// Faults returns the texts of the first faults, and the number of all.
func (l *Ledger) Faults() (texts []string, count int) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	for _, ofRule := range l.counts {
		count += ofRule
	}
	return slices.Clone(l.faults), count
}

// Count returns how often a rule was broken.
func (l *Ledger) Count(rule Rule) int {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	return l.counts[rule]
}
