package ledger

// Change is a put or deletion of a key.
type Change struct {
	Key      string
	Revision int64
	IsDelete bool
}

// Event is a change that a watch has delivered.
type Event struct {
	Change
	Checksum uint32
}

// Scope tells which revisions a watch must deliver.
type Scope int

const (
	// OwnKeys are written by the load, one in a revision. Others may write in between.
	OwnKeys Scope = iota
	// WholeStore has every revision, each with any number of events.
	WholeStore
)

type watchState struct {
	scope Scope
	last  int64
	// awaited has the changes that were acknowledged and not delivered, and early the reverse.
	awaited map[Change]int
	early   map[Change]bool
}

// BeginWatch comes before the other methods of this file. The first event is after the revision.
func (l *Ledger) BeginWatch(scope Scope, revision int64) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	l.watch = watchState{scope: scope, last: revision, awaited: map[Change]int{}, early: map[Change]bool{}}
}

// LastWatched returns the revision after which a watch goes on.
func (l *Ledger) LastWatched() int64 {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	return l.watch.last
}

// AwaitEvent notes an acknowledged change, which the watch may have delivered already.
func (l *Ledger) AwaitEvent(change Change) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	if l.watch.early[change] {
		delete(l.watch.early, change)
		return
	}
	l.watch.awaited[change]++
}

// Watched checks the events of one response.
func (l *Ledger) Watched(events []Event) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	watch := &l.watch
	inResponse := map[Change]bool{}
	for i, event := range events {
		if inResponse[event.Change] || !watch.mayFollow(event.Revision, i == 0) {
			l.wrong(WatchOrder, "the watcher got revision %d after %d", event.Revision, watch.last)
		}
		inResponse[event.Change] = true
		watch.last = event.Revision
		switch watch.awaited[event.Change] {
		case 0:
			watch.early[event.Change] = true
		case 1:
			delete(watch.awaited, event.Change)
		default:
			watch.awaited[event.Change]--
		}
	}
}

func (w *watchState) mayFollow(revision int64, beginsResponse bool) bool {
	if w.scope == OwnKeys {
		return revision > w.last
	}
	// All events of a revision are in one response.
	return revision == w.last+1 || revision == w.last && !beginsResponse
}

// IsWatchBehind tells whether an acknowledged change is not delivered yet.
func (l *Ledger) IsWatchBehind() bool {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	return len(l.watch.awaited) > 0
}

// EndWatch comes when the watch has had time to deliver all. It returns the keys of missing events.
func (l *Ledger) EndWatch() (keys []string) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	for change := range l.watch.awaited {
		keys = append(keys, change.Key)
	}
	if len(keys) > 0 {
		l.wrong(MissingEvent, "the watcher did not see %d acknowledged write(s)", len(keys))
	}
	return keys
}
