package main

import (
	"fmt"
	"os"
	"sort"
	"strings"
	"sync"
	"time"
)

// linesMax bounds how many errors are printed one by one; all are counted.
const linesMax = 1000

// Result is what came out of a load.
type Result struct {
	Writes int64 `json:"writes"`
	Reads  int64 `json:"reads"`
	Events int64 `json:"events"`
	// Renewals of the lease.
	Renewals int64 `json:"renewals"`
	// SlowestMs is the longest time of a request that was answered without an error.
	SlowestMs int64 `json:"slowest_ms"`
	// Errors that the client returned, each kind of request and text with its count.
	Errors []ErrorCount `json:"errors"`
	// Wrong names what a correct cluster never does.
	Wrong []string `json:"wrong"`
}

// ErrorCount is how often a request failed with a text.
type ErrorCount struct {
	Request string `json:"request"`
	Text    string `json:"text"`
	Count   int    `json:"count"`
}

func (r Result) String() string {
	var out strings.Builder
	fmt.Fprintf(&out, "%d writes, %d reads, %d events, %d renewals; slowest request %d ms\n",
		r.Writes, r.Reads, r.Events, r.Renewals, r.SlowestMs)
	total := 0
	for _, e := range r.Errors {
		total += e.Count
	}
	fmt.Fprintf(&out, "%d error(s)\n", total)
	for _, e := range r.Errors {
		fmt.Fprintf(&out, "%6d  %s: %s\n", e.Count, e.Request, e.Text)
	}
	for _, wrong := range r.Wrong {
		fmt.Fprintf(&out, "WRONG: %s\n", wrong)
	}
	return out.String()
}

// Log collects errors and counts while the load runs.
type Log struct {
	mu     sync.Mutex
	lines  int
	errors map[[2]string]int
	result Result
}

func newLog() *Log {
	return &Log{errors: map[[2]string]int{}}
}

// failed counts and prints an error of a request.
func (l *Log) failed(request string, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.errors[[2]string{request, err.Error()}]++
	l.lines++
	if l.lines <= linesMax {
		fmt.Fprintf(os.Stderr, "%s %s: %v\n", time.Now().Format("15:04:05.000"), request, err)
	} else if l.lines == linesMax+1 {
		fmt.Fprintf(os.Stderr, "more errors follow; they are counted, not printed\n")
	}
}

// wrong notes something that a correct cluster never does.
func (l *Log) wrong(format string, values ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	text := fmt.Sprintf(format, values...)
	if len(l.result.Wrong) < linesMax {
		l.result.Wrong = append(l.result.Wrong, text)
	}
	fmt.Fprintf(os.Stderr, "%s WRONG: %s\n", time.Now().Format("15:04:05.000"), text)
}

// answered counts a request that succeeded, begun at a time.
func (l *Log) answered(counter *int64, begun time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	*counter++
	l.result.SlowestMs = max(l.result.SlowestMs, time.Since(begun).Milliseconds())
}

func (l *Log) finish() Result {
	l.mu.Lock()
	defer l.mu.Unlock()
	result := l.result
	result.Errors = []ErrorCount{}
	for key, count := range l.errors {
		result.Errors = append(result.Errors, ErrorCount{Request: key[0], Text: key[1], Count: count})
	}
	sort.Slice(result.Errors, func(i, j int) bool {
		a, b := result.Errors[i], result.Errors[j]
		if a.Count != b.Count {
			return a.Count > b.Count
		}
		return a.Request+a.Text < b.Request+b.Text
	})
	if result.Wrong == nil {
		result.Wrong = []string{}
	}
	return result
}
