//go:build linux

package main

import (
	"bytes"
	"os"
	"path/filepath"

	"drystone/load/internal/must"
)

// damageLog flips a bit of a value in the log, Drystone's or etcd's.
func damageLog(dataDir, value string) {
	for _, path := range must.Get(filepath.Glob(filepath.Join(dataDir, "member/wal/*.wal"))) {
		if offset := bytes.Index(must.Get(os.ReadFile(path)), []byte(value)); offset >= 0 {
			file := must.Get(os.OpenFile(path, os.O_WRONLY, 0))
			defer file.Close()
			must.Get(file.WriteAt([]byte{value[0] ^ 1}, int64(offset)))
			return
		}
	}
	panic("the value is not in the log of " + dataDir)
}
