package ledger

import (
	"fmt"
	"slices"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// Hash is a member's answer to HashKV.
type Hash struct {
	Member string
	Answer *clientv3.HashKVResponse
}

// CheckHashes compares the members' hashes of one revision. It returns one text if all are equal.
func (l *Ledger) CheckHashes(revision int64, hashes []Hash) (texts []string) {
	members := map[string][]string{}
	for _, hash := range hashes {
		text := fmt.Sprintf("%08x, compacted at %d", hash.Answer.Hash, hash.Answer.CompactRevision)
		members[text] = append(members[text], hash.Member)
		texts = append(texts, text)
	}
	if len(members) > 1 {
		l.Wrong(HashesDiffer, "hashes differ at revision %d: %v", revision, members)
	}
	return slices.Compact(texts)
}
