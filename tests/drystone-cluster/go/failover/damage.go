//go:build linux

package main

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"drystone/load/internal/must"
)

var numbers = regexp.MustCompile(`[0-9a-f]{6,}`)

// filesByKind lists the files that are not empty. A kind is a path without its numbers.
func filesByKind(dataDir string) map[string][]string {
	files, root := map[string][]string{}, filepath.Join(dataDir, "member")
	must.Do(filepath.Walk(root, func(path string, info fs.FileInfo, err error) error {
		// The member removes files meanwhile.
		if err != nil || info.IsDir() || info.Size() == 0 {
			return nil
		}
		kind := numbers.ReplaceAllString(must.Get(filepath.Rel(root, path)), "*")
		if strings.Contains(kind, "damaged/") {
			kind = "damaged/*"
		}
		files[kind] = append(files[kind], path)
		return nil
	}))
	return files
}

// damageAnyFile chooses a kind, a file and a byte before the zeros at its end. Half of the time it
// changes one bit, which more often leaves a text valid.
func damageAnyFile(random *rand.Rand, dataDir string) (kind, description string, err error) {
	files := filesByKind(dataDir)
	maps.DeleteFunc(files, func(kind string, _ []string) bool { return !strings.Contains(kind, *only) })
	if len(files) == 0 {
		return "", "", errors.New("no file to damage")
	}
	kind = pick(random, slices.Sorted(maps.Keys(files)))
	path := pick(random, files[kind])
	content, err := os.ReadFile(path)
	if err != nil {
		return "", "", err
	}
	used := max(1, len(bytes.TrimRight(content, "\x00")))
	offset, mask := random.IntN(used), pick(random, []byte{1 << random.IntN(8), byte(1 + random.IntN(255))})
	description = fmt.Sprintf("%s, byte %d of %d, mask %#02x", path, offset, used, mask)
	return kind, description, flipBits(path, offset, mask)
}

// damageLog flips a bit of a value in the log, Drystone's or etcd's.
func damageLog(dataDir, value string) {
	for _, path := range filesByKind(dataDir)["wal/*-*.wal"] {
		if offset := bytes.Index(must.Get(os.ReadFile(path)), []byte(value)); offset >= 0 {
			must.Do(flipBits(path, offset, 1))
			return
		}
	}
	panic("the value is not in the log of " + dataDir)
}

func flipBits(path string, offset int, mask byte) error {
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer file.Close()
	old := []byte{0}
	if _, err = file.ReadAt(old, int64(offset)); err == nil {
		_, err = file.WriteAt([]byte{old[0] ^ mask}, int64(offset))
	}
	return err
}

func pick[T any](random *rand.Rand, items []T) T {
	return items[random.IntN(len(items))]
}
