package mixed

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"

	"go.etcd.io/bbolt"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"drystone/load/internal/must"
)

// records are the contents of all buckets, by "bucket/key".
type records map[string]string

// local matches the records that need not be equal on all members.
var local = regexp.MustCompile(`^meta/(consistent_index|term|confState|storageVersion|drystone.*)$`)

// records reads a snapshot of the member.
func (m *member) records() records {
	ctx, cancel := context.WithTimeout(ctx, *patience)
	defer cancel()
	stream, file := must.Get(m.Snapshot(ctx, &pb.SnapshotRequest{})), must.Get(os.Create(m.Dir+".db"))
	defer file.Close()
	for piece, err := stream.Recv(); err != io.EOF; piece, err = stream.Recv() {
		must.Get(file.Write(must.Get(piece, err).Blob))
	}
	db := must.Get(bbolt.Open(file.Name(), 0o600, &bbolt.Options{ReadOnly: true}))
	defer db.Close()
	all := records{}
	must.Do(db.View(func(tx *bbolt.Tx) error {
		return tx.ForEach(func(name []byte, bucket *bbolt.Bucket) error {
			return bucket.ForEach(func(key, value []byte) error {
				if path := string(name) + "/" + string(key); !local.MatchString(path) {
					all[path] = string(value)
				}
				return nil
			})
		})
	}))
	return all
}

// without describes the first records that the other lacks, or has with another value.
func (r records) without(other records) (lines []string) {
	for _, key := range slices.Sorted(maps.Keys(r)) {
		if value, has := other[key]; (!has || value != r[key]) && len(lines) < 5 {
			lines = append(lines, fmt.Sprintf("\n  %q = %.200q", key, r[key]))
		}
	}
	return lines
}

func (c *cluster) equal() records { return equal(c.running()...) }

// equal compares all buckets. It waits for entries and compactions, but not for a difference to go away.
func equal(members ...*member) (first records) {
	differed := map[uint64]int{}
	eventually(func() {
		index, difference := members[0].status().RaftAppliedIndex, ""
		catchUp(members)
		for i, m := range members {
			its := m.records()
			must.Hold(its["meta/scheduledCompactRev"] == its["meta/finishedCompactRev"], "%v still compacts", m)
			if i == 0 {
				first = its
			} else if !maps.Equal(first, its) {
				difference += fmt.Sprintf("\nonly %v: %s\nonly %v: %s", members[0], first.without(its), m, its.without(first))
			}
		}
		if difference == "" {
			return
		}
		for _, m := range members {
			must.Hold(m.status().RaftIndex == index, "the log grows, and buckets differ:%s", difference)
		}
		if differed[index]++; differed[index] == 3 {
			panic(fmt.Sprintf("buckets differ at entry %d:%s", index, difference))
		}
		panic(must.Failure(difference))
	})
	for _, m := range members {
		must.Hold(!m.isQuarantined(), "%v is quarantined", m)
	}
	return first
}

func (m *member) isQuarantined() bool {
	return strings.Contains(fmt.Sprint(m.status().Errors), "quarantined")
}

// tamper stops an etcd, and replaces bytes in the first record of a bucket.
func (m *member) tamper(name, from, to string) {
	m.cluster.equal()
	m.stop()
	db := must.Get(bbolt.Open(m.Dir+"/member/snap/db", 0o600, &bbolt.Options{Timeout: *patience}))
	defer db.Close()
	must.Do(db.Update(func(tx *bbolt.Tx) error {
		replaced := func(it []byte) []byte { return bytes.ReplaceAll(it, []byte(from), []byte(to)) }
		bucket := tx.Bucket([]byte(name))
		key, value := bucket.Cursor().First()
		contains(string(value), from)
		must.Do(bucket.Delete(key))
		return bucket.Put(replaced(key), replaced(value))
	}))
}
