//go:build linux

package main

import (
	"log"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"drystone/load/internal/must"
)

// readGuide returns the code blocks of a migration guide, with its placeholders filled in. The
// count makes a scenario fail when the page gets a block that the scenario does not run.
func readGuide(name string, count int) []string {
	page := string(must.Get(os.ReadFile(filepath.Join(repository, "docs/migration", name+".md"))))
	page = strings.NewReplacer("REGISTRY", "localhost", "ETCD_IMAGE", realEtcd).Replace(page)

	var blocks []string
	for _, match := range regexp.MustCompile("(?s)```\\w+\n(.*?)```").FindAllStringSubmatch(page, -1) {
		blocks = append(blocks, match[1])
	}
	must.Hold(len(blocks) == count, "%s.md has %d blocks, but the scenario runs %d", name, len(blocks), count)
	return blocks
}

// A terminal runs commands as a reader would paste them: in Bash, without `set -e`. It has the
// function ctl, which is `drystone ctl` for the cluster under test.
type terminal func(commands string) (string, error)

func nodeTerminal(number, definitions string) terminal {
	return func(commands string) (string, error) {
		return node("on", number, "bash", "-c", definitions+"\nctl() { drystone ctl \"$@\"; }\n"+commands)
	}
}

func (t terminal) do(commands string) string { return must.Get(t(commands)) }

func (t terminal) await(commands string) {
	await(commands, func() bool { return succeeded(t(commands)) })
}

// expectRefusal checks that a block fails, and leaves all members serving.
func (t terminal) expectRefusal(block, message string) {
	_, err := t(block)
	expectError(err, message)
	t.do("ctl endpoint health --cluster")
}

// migrate runs a block, and waits for a healthy cluster in which so many members run Drystone.
func (t terminal) migrate(block string, drystones int) {
	start := time.Now()
	t.do(block)
	await("the migrated member", func() bool {
		status, err := t("ctl migrate check && ctl migrate status")
		return err == nil && strings.Count(status, "│ Drystone │") == drystones
	})
	log.Printf("members that run Drystone: %d, after %v", drystones, time.Since(start).Round(time.Second))
}
