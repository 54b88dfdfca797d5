package main

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// receive reads a stream in the background, with a pause for each event. Its counters are the
// watches that were created and the events that came.
func receive(stream pb.Watch_WatchClient, pause time.Duration) (created, events *atomic.Int64) {
	created, events = new(atomic.Int64), new(atomic.Int64)
	go func() {
		for answer, err := stream.Recv(); err == nil; answer, err = stream.Recv() {
			if answer.Created && !answer.Canceled {
				created.Add(1)
			}
			for range answer.Events {
				time.Sleep(pause)
				events.Add(1)
			}
		}
	}()
	return created, events
}

// watchMany watches different keys on one stream, and then puts each.
func watchMany(t *trial) {
	c := t.connect(t.leader)
	stream := c.watchStream(t.ctx)
	if stream == nil {
		return
	}
	created, events := receive(stream, 0)
	go func() {
		for n := range t.size {
			createWatch(stream, key(t.prefix, n))
		}
	}()
	t.awaitEvents(func() int { return t.size - int(created.Load()) })
	var written atomic.Int64
	each(t.size, 500, func(n int) {
		if _, ok := t.do(c, t.longTimeout(), clientv3.OpPut(key(t.prefix, n), "v")); ok {
			written.Add(1)
		}
	})
	t.awaitEvents(func() int { return int(written.Load() - events.Load()) })
}

// readSlowly has clients that read neither their list nor their watch, and one that reads its
// events more slowly than they are written. That one must get all.
func readSlowly(t *trial) {
	watched := t.prefix + "watched"
	list := &pb.RangeRequest{Key: []byte(largePrefix), RangeEnd: []byte(clientv3.GetPrefixRangeEnd(largePrefix))}
	for range t.size {
		c := t.connect(t.leader, smallWindows)
		if _, err := pb.NewKVClient(c.ActiveConnection()).RangeStream(t.ctx, list); err != nil {
			t.count("failed call", 1)
		}
		if stream := c.watchStream(t.ctx); stream != nil {
			createWatch(stream, watched)
		}
	}
	stream := t.connect(t.leader, smallWindows).watchStream(t.ctx)
	if stream == nil {
		return
	}
	const puts = 100
	created, events := receive(stream, t.duration/puts)
	createWatch(stream, watched)
	t.awaitEvents(func() int { return 1 - int(created.Load()) })
	writer, large := t.connect(t.leader), value(100_000)
	var written atomic.Int64
	each(puts, puts/2, func(int) {
		if _, ok := t.do(writer, t.longTimeout(), clientv3.OpPut(watched, large)); ok {
			written.Add(1)
		}
	})
	t.awaitEvents(func() int { return int(written.Load() - events.Load()) })
}

// leaveWatchesUnread opens streams that watch one key and are never read, and puts 4 KB there 50
// times a second.
// mixOnOneConnection makes large calls on a connection whose streams nobody reads, as a program does
// that handles each item of a stream with further calls.
func mixOnOneConnection(t *trial) {
	const streams = 30
	c, watched := t.connect(t.leader, smallWindows), t.prefix+"watched"
	end := clientv3.GetPrefixRangeEnd(largePagePrefix)
	list := &pb.RangeRequest{Key: []byte(largePagePrefix), RangeEnd: []byte(end)}
	for range streams {
		if _, err := pb.NewKVClient(c.ActiveConnection()).RangeStream(t.ctx, list); err != nil {
			t.count("failed call", 1)
		}
		if stream := c.watchStream(t.ctx); stream != nil {
			createWatch(stream, watched)
		}
	}
	put, newestFirst := clientv3.OpPut(watched, value(megabyte)), clientv3.WithSort(clientv3.SortByModRevision, clientv3.SortDescend)
	for range 2 {
		each(4, 4, func(int) { t.do(c, t.longTimeout(), put) })
		each(3, 3, func(n int) {
			if n == 0 {
				t.read(c, t.longTimeout(), 1, watched)
			} else {
				t.read(c, t.longTimeout(), t.size, largePagePrefix, clientv3.WithPrefix(), newestFirst)
			}
		})
	}
}

func leaveWatchesUnread(t *trial) {
	c, watched := t.connect(t.leader, smallWindows), t.prefix+"watched"
	for range t.size {
		if stream := c.watchStream(t.ctx); stream != nil {
			createWatch(stream, watched)
		}
	}
	writer, put := t.connect(t.leader), clientv3.OpPut(watched, value(4000))
	for begun := time.Now(); time.Since(begun) < t.duration; time.Sleep(20 * time.Millisecond) {
		go t.do(writer, t.longTimeout(), put)
	}
}

// loopOldWatches puts a key, and then watches it from the first revision again and again. The
// server has to read all history for that one event.
func loopOldWatches(t *trial) {
	c, watched := t.connect(t.leader), t.prefix+"watched"
	t.do(c, t.timeout, clientv3.OpPut(watched, "v"))
	for begun := time.Now(); time.Since(begun) < t.duration; {
		t.call(t.longTimeout(), func(ctx context.Context) error {
			answer := <-c.Watch(context.WithValue(ctx, abandoned{}, true), watched, clientv3.WithRev(1))
			return errors.Join(answer.Err(), ctx.Err())
		})
	}
}

// follow watches a key with etcd's client, which resumes after a disconnection, and counts events.
func follow(ctx context.Context, c *client, key string, from int64, events *atomic.Int64) {
	for answer := range c.Watch(ctx, key, clientv3.WithRev(from)) {
		events.Add(int64(len(answer.Events)))
	}
}
