//go:build linux

package main

import (
	"context"
	"fmt"
	"log"
	"sync"
	"time"

	"drystone/load/internal/harness"
	"drystone/load/internal/load"
)

const tableHeader = "| phase | command time | longest pause | slowest write | writes | failed | elections | disk per member |\n" +
	"|---|---|---|---|---|---|---|---|"

type phase struct {
	name    string
	command time.Duration
	// pause is the longest time for which any one member acknowledged no write.
	pause, slowest time.Duration
	writes, failed int
	elections      uint64
	diskBytes      int64
}

func (p phase) String() string {
	return fmt.Sprintf("| %s | %.1f s | %d ms | %d ms | %d | %d | %d | %d MB |", p.name, p.command.Seconds(),
		p.pause.Milliseconds(), p.slowest.Milliseconds(), p.writes, p.failed, p.elections, p.diskBytes/1_000_000)
}

// measure writes through every member during a command. It cannot use load.Steady, whose ledger
// would report the writes that a restore undoes as lost.
func (c cluster) measure(name string, command func()) phase {
	p := phase{name: name}
	term := c.term()
	began := time.Now()
	schedule := load.NewSchedule()
	acknowledged := make([]time.Time, len(c.Members))
	var mutex sync.Mutex

	for i, m := range c.Members {
		acknowledged[i] = began
		schedule.Every(time.Second/time.Duration(*rate), func(n int) {
			ctx, cancel := context.WithTimeout(context.Background(), harness.RequestTimeout)
			defer cancel()
			key := fmt.Sprint("/writer/", m, "/", n)
			sent := time.Now()
			_, err := m.Client().Put(ctx, key, load.ValueOf(key))

			mutex.Lock()
			defer mutex.Unlock()
			p.writes++
			if err != nil {
				p.failed++
				log.Printf("%s: put %s: %v", name, key, err)
				return
			}
			p.slowest = max(p.slowest, time.Since(sent))
			p.pause = max(p.pause, time.Since(acknowledged[i]))
			acknowledged[i] = time.Now()
		})
	}

	command()
	p.command = time.Since(began)
	time.Sleep(*settle)
	ended := time.Now()
	schedule.Stop()
	for _, last := range acknowledged {
		p.pause = max(p.pause, ended.Sub(last))
	}
	p.elections = c.term() - term
	p.diskBytes = c.diskBytes()
	log.Print(p)
	return p
}
