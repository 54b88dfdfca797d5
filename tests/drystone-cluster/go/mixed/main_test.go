// Package mixed tests clusters of etcd and Drystone, as real processes. docs/internals/comparison.md has the commands.
package mixed

import (
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"time"

	"drystone/load/internal/must"
	"drystone/load/internal/process"
)

var (
	drystone, etcd string
	// The version of etcd 3.
	minor, patch int

	unsupported = flag.String("unsupported", "", "an etcd that Drystone must refuse")
	slow        = flag.Bool("slow", false, "also run the case that waits five minutes")
	patience    = flag.Duration("patience", 2*time.Minute, "the longest wait for a condition")
	operations  = flag.Int("operations", 4000, "the length of the random stream")
	seed        = flag.Uint64("seed", 1, "the seed of random requests")

	ctx = context.Background()
)

func TestMain(m *testing.M) {
	flag.StringVar(&drystone, "drystone", os.Getenv("DRYSTONE_BIN"), "Drystone's program")
	flag.StringVar(&etcd, "etcd", os.Getenv("ETCD_BIN"), "etcd's program")
	// Clusters mostly wait, so the number of cores is no measure.
	must.Do(flag.Set("test.parallel", "6"))
	flag.Parse()
	debug.SetGCPercent(800)
	process.Timeout = *patience
	// etcd would take ETCD_BIN for a flag.
	process.Env = slices.DeleteFunc(os.Environ(), func(it string) bool { return strings.HasPrefix(it, "ETCD") })
	// Many etcds share few cores.
	process.Env = append(process.Env, "GOMAXPROCS=1", "GOGC=400")
	version, _ := run(etcd, "--version")
	if _, err := fmt.Sscanf(version, "etcd Version: 3.%d.%d", &minor, &patch); err != nil || drystone == "" {
		log.Fatal("name the programs with -drystone and -etcd")
	}
	m.Run()
}

// since tells whether etcd has at least the patch given for its minor version.
func since(of35, of36, of37 int) bool { return patch >= []int{of35, of36, of37, 0}[minor-5] }

// report turns a panic into a failed test.
func report(t *testing.T) {
	if cause := recover(); cause != nil {
		t.Errorf("%v\n%s", cause, regexp.MustCompile(`\w+_test.go:\d+`).FindAll(debug.Stack(), -1)[1:])
	}
}

// row runs a subtest. It builds on the ones before, so a failure ends the test.
func row(t *testing.T, sentence string, body func()) {
	if !t.Run(sentence, func(t *testing.T) { defer report(t); body() }) {
		t.FailNow()
	}
}

func errOf[T any](_ T, err error) error { return err }

func same[T comparable](got, want T) { must.Hold(got == want, "got %v, want %v", got, want) }

func contains(text, part string) {
	must.Hold(strings.Contains(text, part), "no %q in: %.2000s", part, text)
}

func refused(err error, reason string) { contains(fmt.Sprint(err), reason) }

// eventually repeats body until its checks hold. Other panics end it at once.
func eventually(body func()) {
	holds := func() bool {
		defer func() {
			cause := recover()
			if _, isCheck := cause.(must.Failure); cause != nil && !isCheck {
				panic(cause)
			}
		}()
		body()
		return true
	}
	for began := time.Now(); time.Since(began) < *patience; {
		if holds() {
			return
		}
		time.Sleep(min(20*time.Millisecond+time.Since(began)/10, time.Second))
	}
	body()
}
