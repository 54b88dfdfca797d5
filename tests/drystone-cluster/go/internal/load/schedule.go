package load

import (
	"context"
	"sync"
	"time"
)

// Schedule starts work at fixed rates, whether or not earlier work has ended.
type Schedule struct {
	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup
}

// NewSchedule returns a schedule without work.
func NewSchedule() *Schedule {
	ctx, cancel := context.WithCancel(context.Background())
	return &Schedule{ctx: ctx, cancel: cancel}
}

// Every starts work with n = 1 after one period, and so on until Stop.
func (s *Schedule) Every(period time.Duration, work func(n int)) {
	began := time.Now()
	s.running.Go(func() {
		for n := 1; sleep(s.ctx, time.Until(began.Add(time.Duration(n)*period))); n++ {
			s.running.Go(func() { work(n) })
		}
	})
}

// Stop waits for all work that was started.
func (s *Schedule) Stop() {
	s.cancel()
	s.running.Wait()
}
