package load

import (
	"fmt"
	"strings"
)

// Result is what came out of a load. The first five numbers are counted only by Run.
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
	// WrongCount also counts the faults that Wrong has no room for.
	WrongCount int `json:"-"`
	// Scheduled counts the requests of a steady load that have ended, with or without an error.
	Scheduled int64 `json:"-"`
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
	fmt.Fprintf(&out, "%d error(s)\n", r.Failed())
	for _, e := range r.Errors {
		fmt.Fprintf(&out, "%6d  %s: %s\n", e.Count, e.Request, e.Text)
	}
	for _, wrong := range r.Wrong {
		fmt.Fprintf(&out, "WRONG: %s\n", wrong)
	}
	return out.String()
}

// Failed counts the errors of all kinds.
func (r Result) Failed() (count int) {
	for _, e := range r.Errors {
		count += e.Count
	}
	return count
}

// Result returns what has come out so far.
func (l *load) Result() Result {
	result := l.log.counts()
	texts, count := l.ledger.Faults()
	// In JSON an empty list must not be null.
	result.Wrong = append([]string{}, texts...)
	result.WrongCount = count
	return result
}
