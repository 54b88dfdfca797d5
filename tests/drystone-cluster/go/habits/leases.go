package main

import (
	"context"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// renewalsAhead is how many renewals a pipelined stream sends ahead of the answers.
const renewalsAhead = 4096

// keepLeases has one client keep leases alive, until the last of them would have expired.
func keepLeases(t *trial) {
	c := t.connect(t.leader)
	ids := make([]clientv3.LeaseID, t.size)
	renewals := make([]<-chan *clientv3.LeaseKeepAliveResponse, t.size)
	each(t.size, 500, func(n int) {
		t.call(t.longTimeout(), func(ctx context.Context) error {
			lease, err := c.Grant(ctx, int64(t.duration.Seconds()))
			if err == nil {
				ids[n] = lease.ID
				renewals[n], err = c.KeepAlive(context.Background(), lease.ID)
			}
			return err
		})
	})
	time.Sleep(t.duration + 2*time.Second)

	listed := map[clientv3.LeaseID]bool{}
	insist("list leases", func(ctx context.Context) error {
		answer, err := t.leader.control.Leases(ctx)
		if err == nil {
			for _, lease := range answer.Leases {
				listed[lease.ID] = true
			}
		}
		return err
	})
	kept := 0
	for n, id := range ids {
		if listed[id] && isOpen(renewals[n]) {
			kept++
		}
	}
	t.count("lost lease", t.size-kept)
	t.Figures["kept"] = float64(kept)
}

// isOpen is false once the client has given a lease up.
func isOpen(renewals <-chan *clientv3.LeaseKeepAliveResponse) bool {
	for {
		select {
		case _, open := <-renewals:
			if !open {
				return false
			}
		default:
			return true
		}
	}
}

// renew measures the renewals a second of one stream.
func renew(t *trial, m member) {
	ids := make([]int64, t.size)
	each(t.size, 500, func(n int) {
		insist("grant a lease", func(ctx context.Context) error {
			lease, err := t.leader.control.Grant(ctx, 3600)
			if err == nil {
				ids[n] = int64(lease.ID)
			}
			return err
		})
	})
	ctx, cancel := context.WithCancel(context.WithValue(t.ctx, abandoned{}, true))
	defer cancel()
	stream := must(pb.NewLeaseClient(t.connect(m).ActiveConnection()).LeaseKeepAlive(ctx))
	time.AfterFunc(t.duration, cancel)
	ahead := make(chan struct{}, renewalsAhead)
	go func() {
		for n := 0; stream.Send(&pb.LeaseKeepAliveRequest{ID: ids[n%len(ids)]}) == nil; n++ {
			ahead <- struct{}{}
		}
	}()
	renewed := 0
	for answer, err := stream.Recv(); err == nil; answer, err = stream.Recv() {
		<-ahead
		if answer.TTL > 0 {
			renewed++
		} else {
			t.count("lost lease", 1)
		}
	}
	t.Figures["renewals"] = float64(renewed) / t.duration.Seconds()
}
