package mixed

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"drystone/load/internal/must"
)

func TestLeases(t *testing.T) {
	t.Parallel()
	defer report(t)
	c := newCluster(t)
	e, _, d := c.threeEtcds()
	d.restart(drystone)
	both := []*member{e, d}

	row(t, "the least TTL is rounded as in etcd", func() {
		// One and a half election timeouts are 2,025 ms, or 1,980 ms in whole heartbeats.
		for _, m := range both {
			same(must.Get(m.LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: 1})).TTL, 2)
			c.equal()
		}
	})
	row(t, "leases are renewed through either kind and expire under the other", func() {
		e.lease(1, 9000)
		for i, leader := range both {
			leader.lead()
			follower := both[1-i]
			eventually(func() {
				ctx, cancel := context.WithTimeout(ctx, *patience)
				defer cancel()
				stream := must.Get(follower.LeaseKeepAlive(ctx))
				must.Do(stream.Send(&pb.LeaseKeepAliveRequest{ID: 1}))
				same(must.Get(stream.Recv()).TTL, 9000)
			})
			follower.putBriefly("brief")
			eventually(func() { same(follower.get("brief"), "") })
			c.holds("brief", "")
		}
	})
	row(t, "a checkpoint goes on after an unknown lease", func() {
		e.lease(2, 9000)
		// etcd makes one only after five minutes, so it is forwarded here as by a follower.
		entry := must.Get(proto.Marshal(&pb.InternalRaftRequest{
			Header:          &pb.RequestHeader{ID: 1},
			LeaseCheckpoint: &pb.LeaseCheckpointRequest{Checkpoints: []*pb.LeaseCheckpoint{{ID: 99, Remaining_TTL: 5}, {ID: 2, Remaining_TTL: 3000}}},
		}))
		message := must.Get(proto.Marshal(&raftpb.Message{Type: raftpb.MsgProp.Enum(), From: &d.id, To: &e.id, Entries: []*raftpb.Entry{{Data: entry}}}))
		eventually(func() {
			e.lead()
			request := must.Get(http.NewRequest("POST", e.PeerURL+"/raft", bytes.NewReader(message)))
			request.Header.Set("X-Etcd-Cluster-ID", fmt.Sprintf("%x", e.status().Header.ClusterId))
			request.Header.Set("X-Server-Version", fmt.Sprintf("3.%d.0", minor))
			same(c.send(request), "")
			e.put("after", "checkpoint")
			for _, m := range []*member{d, e} {
				m.lead()
				ttl := m.ttl(2)
				must.Hold(0 < ttl && ttl < 4000, "%v gives the lease %d s", m, ttl)
			}
		})
		// Drystone leaves the remaining time out of a saved snapshot.
		must.Do(d.revoke(2))
		c.equal()
	})
	if *slow {
		row(t, "a leading Drystone logs no checkpoints", func() {
			d.lead()
			d.lease(3, 9000)
			time.Sleep(310 * time.Second)
			c.equal()
			e.lead()
			must.Hold(e.ttl(3) > 8800, "the lease is shortened")
		})
	}
}

// putBriefly puts a key with the shortest lease.
func (c client) putBriefly(key string) {
	eventually(func() { must.Do(c.attach(key, must.Get(c.LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: 1})).ID)) })
}
