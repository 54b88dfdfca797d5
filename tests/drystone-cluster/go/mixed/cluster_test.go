package mixed

import (
	"context"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"drystone/load/internal/harness"
	"drystone/load/internal/must"
)

type cluster struct {
	*harness.Cluster
	t *testing.T
	// flags have the names of etcd 3.6, and are translated for etcd 3.5.
	flags []string
	// all has the removed members too.
	members, all []*member
}

// commonFlags have the same names in all versions.
var commonFlags = []string{
	"--heartbeat-interval=90", "--election-timeout=1350", "--strict-reconfig-check=false",
	"--unsafe-no-fsync", "--bcrypt-cost=4",
}

// shortLog makes a member that misses some dozen entries need a snapshot.
var shortLog = []string{"--snapshot-count=20", "--snapshot-catchup-entries=5"}

// newCluster has no members yet. Its files are kept if the test fails.
func newCluster(t *testing.T, flags ...string) *cluster {
	options := harness.Options{Dir: must.Get(os.MkdirTemp("", "drystone-mixed-")), Flags: commonFlags}
	c := &cluster{Cluster: harness.New(options), t: t, flags: slices.Clone(flags)}
	t.Cleanup(func() {
		for _, m := range c.all {
			if t.Failed() && m.Process != nil {
				text := m.Log()
				t.Logf("%v, the end of %s:\n%s", m, m.LogPath(), text[max(0, len(text)-3000):])
			}
			m.disconnect()
		}
		c.Stop()
		if !t.Failed() {
			os.RemoveAll(c.Dir)
		}
	})
	return c
}

func (c *cluster) newMember() *member {
	m := &member{Member: c.NewMember(), cluster: c}
	c.Join(m.Member)
	c.members = append(c.members, m)
	c.all = append(c.all, m)
	return m
}

// found starts all members as a new cluster, and gives it a key.
func (c *cluster) found(program string) {
	for _, m := range c.members {
		m.launch(program)
	}
	for _, m := range c.members {
		m.ready()
	}
	c.flags = append(c.flags, "--initial-cluster-state=existing")
	if program == etcd {
		c.hasVersion(minor)
	}
	c.members[0].put("first", "original")
}

func (c *cluster) one(program string) *member {
	m := c.newMember()
	c.found(program)
	return m
}

func (c *cluster) threeEtcds() (_, _, _ *member) {
	x, y, z := c.newMember(), c.newMember(), c.newMember()
	c.found(etcd)
	return x, y, z
}

func (c *cluster) running() []*member {
	return slices.DeleteFunc(slices.Clone(c.members), func(m *member) bool { return !m.ShouldRun() })
}

func (c *cluster) hasVersion(minor int) {
	for _, m := range c.running() {
		eventually(func() { contains(m.fetch("GET", "/version"), fmt.Sprintf(`"etcdcluster":"3.%d.0"`, minor)) })
	}
}

// addLearner returns a member that is not started, and that all running ones know.
func (m *member) addLearner() *member {
	added := m.cluster.newMember()
	eventually(func() {
		_, err := m.MemberAdd(ctx, &pb.MemberAddRequest{PeerURLs: []string{added.PeerURL}, IsLearner: true})
		added.id = m.listed(added).GetID()
		must.Hold(added.id != 0, "not added: %v", err)
	})
	catchUp(m.cluster.running())
	return added
}

func (m *member) listed(other *member) *pb.Member {
	for _, it := range must.Get(m.MemberList(ctx, &pb.MemberListRequest{Linearizable: true})).Members {
		if it.PeerURLs[0] == other.PeerURL {
			return it
		}
	}
	return nil
}

// promote asks as the caller, while the leader leads.
func (m *member) promote(caller client, leader *member) {
	eventually(func() {
		leader.lead()
		_, err := caller.MemberPromote(ctx, &pb.MemberPromoteRequest{ID: m.id})
		must.Hold(!leader.listed(m).IsLearner, "not promoted: %v", err)
	})
	catchUp(m.cluster.running())
}

func (m *member) remove(other *member) {
	m.lead()
	must.Get(m.MemberRemove(ctx, &pb.MemberRemoveRequest{ID: other.id}))
	other.kill()
	m.cluster.Leave(other.Member)
	m.cluster.members = slices.DeleteFunc(m.cluster.members, func(it *member) bool { return it == other })
}

// lead moves the leadership to this member. An election can take it away at any time.
func (m *member) lead() {
	eventually(func() {
		leader := m.status().Leader
		for _, it := range m.cluster.running() {
			if it.id == leader && it != m {
				ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
				it.MoveLeader(ctx, &pb.MoveLeaderRequest{TargetID: m.id})
				cancel()
			}
		}
		same(m.status().Leader, m.id)
	})
	// A proposal that is forwarded to the former leader may be lost.
	for _, it := range m.cluster.running() {
		eventually(func() { same(it.status().Leader, m.status().Leader) })
	}
}

// catchUp waits until the members have applied what one of them has committed.
func catchUp(members []*member) {
	var index uint64
	for _, m := range members {
		index = max(index, m.status().RaftIndex)
	}
	for _, m := range members {
		eventually(func() { must.Hold(m.status().RaftAppliedIndex >= index, "%v is behind %d", m, index) })
	}
}

// holds checks a key, which "" stands for the lack of, and all buckets on the running members.
func (c *cluster) holds(key, value string) {
	c.equal()
	for _, m := range c.running() {
		same(m.get(key), value)
	}
}

// fill writes through a member until NOSPACE is raised.
func (m *member) fill() {
	for i := range 200 {
		if _, err := m.Put(ctx, &pb.PutRequest{Key: fmt.Append(nil, "!", i), Value: make([]byte, 200<<10)}); err != nil {
			refused(err, "database space exceeded")
			break
		}
	}
	eventually(func() {
		// The proposal of the alarm is lost in an election.
		m.Put(ctx, &pb.PutRequest{Key: []byte("!"), Value: make([]byte, 200<<10)})
		contains(fmt.Sprint(m.alarms()), "NOSPACE")
	})
}

// relieve undoes fill.
func (m *member) relieve() {
	must.Get(m.DeleteRange(ctx, &pb.DeleteRangeRequest{Key: []byte("!"), RangeEnd: []byte("#")}))
	m.compact()
	m.cluster.equal()
	for _, it := range m.cluster.running() {
		must.Get(it.Defragment(ctx, &pb.DefragmentRequest{}))
	}
	eventually(func() {
		for _, it := range m.alarms() {
			m.alarm(pb.AlarmRequest_DEACTIVATE, it.MemberID, pb.AlarmType_NOSPACE)
		}
		m.put("relieved", "yes")
		same(len(m.alarms()), 0)
	})
}
