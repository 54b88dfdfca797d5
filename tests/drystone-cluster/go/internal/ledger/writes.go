package ledger

import "hash/crc32"

// Write is a put of a key that did not exist before the load.
type Write struct {
	Key      string
	Checksum uint32
}

type keyState struct {
	sent         int64
	acknowledged int64
	// revision and checksum are those of the acknowledged write with the highest revision.
	revision int64
	checksum uint32
}

// Checksum stands for a value.
func Checksum(value []byte) uint32 {
	return crc32.ChecksumIEEE(value)
}

// Sending comes before a write is sent. Its outcome is unknown unless Acknowledged follows.
func (l *Ledger) Sending(key, value string) Write {
	write := Write{Key: key, Checksum: Checksum([]byte(value))}
	l.mutex.Lock()
	defer l.mutex.Unlock()
	state := l.keys[key]
	state.sent++
	l.keys[key] = state
	l.open[write]++
	return write
}

// Acknowledged notes the answer to a write.
func (l *Ledger) Acknowledged(write Write, revision int64) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	state := l.keys[write.Key]
	state.acknowledged++
	if revision > state.revision {
		state.revision = revision
		state.checksum = write.Checksum
	}
	l.keys[write.Key] = state
	l.highest = max(l.highest, revision)
	l.open[write]--
	if l.open[write] == 0 {
		delete(l.open, write)
	}
}

// GuardFailed notes that a write, which is not acknowledged yet, did not find its key at the
// revision of the last acknowledged one. Only another write of unknown outcome can explain that.
func (l *Ledger) GuardFailed(write Write) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	state := l.keys[write.Key]
	if state.sent-state.acknowledged == 1 {
		l.wrong(FailedGuard, "%s is not at revision %d, where its only writer left it", write.Key, state.revision)
	}
}
