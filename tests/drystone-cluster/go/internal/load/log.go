package load

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"
)

// linesMax bounds how many errors are printed one by one; all are counted.
const linesMax = 1000

// log collects errors and counts while the load runs.
type log struct {
	mutex  sync.Mutex
	output io.Writer
	lines  int
	errors map[errorKind]int
	result Result
}

type errorKind struct{ request, text string }

func newLog(output io.Writer) *log {
	if output == nil {
		output = io.Discard
	}
	return &log{output: output, errors: map[errorKind]int{}}
}

// failed counts and prints an error of a request.
func (l *log) failed(request string, err error) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	l.errors[errorKind{request, err.Error()}]++
	l.lines++
	if l.lines <= linesMax {
		fmt.Fprintf(l.output, "%s %s: %v\n", time.Now().Format("15:04:05.000"), request, err)
	} else if l.lines == linesMax+1 {
		fmt.Fprintf(l.output, "more errors follow; they are counted, not printed\n")
	}
}

// wrong prints a fault that the ledger has found.
func (l *log) wrong(text string) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	fmt.Fprintf(l.output, "%s WRONG: %s\n", time.Now().Format("15:04:05.000"), text)
}

// add raises a counter of the result.
func (l *log) add(counter *int64, count int) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	*counter += int64(count)
}

// answered counts a request that succeeded, begun at a time.
func (l *log) answered(counter *int64, begun time.Time) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	*counter++
	l.result.SlowestMs = max(l.result.SlowestMs, time.Since(begun).Milliseconds())
}

// counts returns a result without faults, and with the most frequent errors first.
func (l *log) counts() Result {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	result := l.result
	result.Errors = []ErrorCount{}
	for kind, count := range l.errors {
		result.Errors = append(result.Errors, ErrorCount{Request: kind.request, Text: kind.text, Count: count})
	}
	slices.SortFunc(result.Errors, func(a, b ErrorCount) int {
		return cmp.Or(b.Count-a.Count, cmp.Compare(a.Request+a.Text, b.Request+b.Text))
	})
	return result
}
