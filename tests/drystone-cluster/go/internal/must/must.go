// Package must ends a test, by a panic, when a step fails or a check does not hold.
package must

import (
	"fmt"
	"os"
)

// Failure is the value of this package's panics, so that a caller can tell them from others.
type Failure string

func (f Failure) Error() string { return string(f) }

// Hold fails unless the condition holds.
func Hold(condition bool, format string, args ...any) {
	if !condition {
		panic(Failure(fmt.Sprintf(format, args...)))
	}
}

// Do fails on an error.
func Do(err error) {
	Hold(err == nil, "%v", err)
}

// Get fails on an error, and otherwise returns the value.
func Get[T any](value T, err error) T {
	Do(err)
	return value
}

// NotSkipInCI comes before a test is skipped for lack of a tool. Nobody reads the log of a run
// that passes, so in CI the test fails.
func NotSkipInCI(tool string) {
	Hold(os.Getenv("CI") == "", "%s is missing, and CI is set", tool)
}

// Attempt returns any panic of run as an error.
func Attempt(run func()) (err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("%v", cause)
		}
	}()
	run()
	return nil
}
