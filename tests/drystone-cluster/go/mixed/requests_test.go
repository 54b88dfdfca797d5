package mixed

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"sync/atomic"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
)

// A request of the random stream.
type request struct {
	to      *member
	user    string
	byToken bool
	method  string
	body    proto.Message
}

// A generator makes random requests, valid and not. It leaves out what crashes etcd or makes it differ from itself.
type generator struct {
	*rand.Rand
	request
	// The newest revision in a response.
	newest atomic.Int64
	// Shares in 10,000. A change of auth voids the requests under way, and a compaction forestalls the automatic one.
	authShare, compactionShare int
	deletedFromKey             bool
}

const keyCount = 400

func pick[T any](g *generator, all ...T) T { return all[g.IntN(len(all))] }

func (g *generator) oneIn(n int) bool { return g.IntN(n) == 0 }

func (g *generator) next(members []*member) request {
	g.to, g.byToken, g.deletedFromKey = pick(g, members...), g.oneIn(2), false
	if g.user = pick(g, "root", pick(g, users...)); g.oneIn(50) {
		g.user = "stranger"
	}
	g.method, g.body = g.call()
	return g.request
}

func (g *generator) call() (string, proto.Message) {
	switch n := g.IntN(1000); {
	case g.IntN(10000) < g.authShare:
		return g.auth()
	case g.IntN(10000) < g.compactionShare:
		return "KV/Compact", &pb.CompactionRequest{Revision: g.revision()}
	case n < 400:
		return "KV/Put", g.put()
	case n < 480:
		return "KV/DeleteRange", g.delete()
	case n < 540:
		return "Lease/LeaseGrant", &pb.LeaseGrantRequest{ID: g.lease(), TTL: pick[int64](g, -1, 0, 1, 2, 3, 60, 1<<40)}
	case n < 555:
		return "Lease/LeaseRevoke", &pb.LeaseRevokeRequest{ID: g.lease()}
	case n < 557 && (minor > 5 || g.to.Program == drystone):
		// etcd 3.5 crashes on an alarm of unknown type.
		return "Maintenance/Alarm", &pb.AlarmRequest{Action: pb.AlarmRequest_AlarmAction(g.IntN(3)), MemberID: g.Uint64N(2), Alarm: pick[pb.AlarmType](g, 0, 7)}
	}
	return "KV/Txn", g.txn(0)
}

func (g *generator) lease() int64 { return g.Int64N(100) - 3 }

func (g *generator) revision() int64 {
	near := g.newest.Load() + 20 - g.Int64N(300)
	return pick(g, near, near, near, near, near, -1, -2, 1, 1<<40)
}

func key(n int) []byte { return fmt.Appendf(nil, "k%03d", n) }

func (g *generator) span() (from, end []byte) {
	first := g.IntN(keyCount)
	switch n := g.IntN(300); {
	case n == 0:
		return nil, nil
	case n < 3:
		return key(first), []byte{0}
	case n < 9 && g.user == "root":
		// Whether etcd permits others a reversed range depends on the shape of a tree in its memory.
		return key(first), key(g.IntN(first + 1))
	case n < 80:
		return key(first), key(first + 1 + g.IntN(6))
	}
	return key(first), nil
}

func (g *generator) put() *pb.PutRequest {
	it := &pb.PutRequest{PrevKv: g.oneIn(5), IgnoreValue: g.oneIn(25), IgnoreLease: g.oneIn(25)}
	it.Key, _ = g.span()
	if !it.IgnoreValue || g.oneIn(10) {
		it.Value = bytes.Repeat([]byte{byte(g.Uint32())}, g.IntN(40))
	}
	if g.oneIn(6) {
		it.Lease = g.lease()
	}
	return it
}

func (g *generator) delete() *pb.DeleteRangeRequest {
	from, end := g.span()
	g.deletedFromKey = g.deletedFromKey || len(end) == 1
	return &pb.DeleteRangeRequest{Key: from, RangeEnd: end, PrevKv: g.oneIn(4)}
}

func (g *generator) compare() *pb.Compare {
	it := &pb.Compare{Result: pb.Compare_CompareResult(g.IntN(4)), Target: pb.Compare_CompareTarget(g.IntN(5))}
	it.Key, it.RangeEnd = g.span()
	switch it.Target {
	case pb.Compare_VERSION:
		it.TargetUnion = &pb.Compare_Version{Version: g.Int64N(4)}
	case pb.Compare_CREATE:
		it.TargetUnion = &pb.Compare_CreateRevision{CreateRevision: pick(g, 0, g.revision())}
	case pb.Compare_MOD:
		it.TargetUnion = &pb.Compare_ModRevision{ModRevision: g.revision()}
	case pb.Compare_VALUE:
		it.TargetUnion = &pb.Compare_Value{Value: []byte{byte(g.Uint32())}}
	case pb.Compare_LEASE:
		it.TargetUnion = &pb.Compare_Lease{Lease: pick(g, 0, g.lease())}
	}
	if g.oneIn(30) {
		it.Result, it.Target = pb.Compare_CompareResult(g.IntN(6)), pb.Compare_CompareTarget(g.IntN(7))
	}
	return it
}

func (g *generator) txn(depth int) *pb.TxnRequest {
	it := &pb.TxnRequest{}
	for range g.IntN(3) {
		it.Compare = append(it.Compare, g.compare())
	}
	for range 1 + g.IntN(3) {
		it.Success = append(it.Success, op(g.operation(depth)))
	}
	for range g.IntN(3) {
		it.Failure = append(it.Failure, op(g.operation(depth)))
	}
	return it
}

func (g *generator) operation(depth int) proto.Message {
	// Before 3.7 only the etcd that proposes a txn sees its outermost reads, so they must not fail.
	mayFail := depth > 0 || minor >= 7 || g.to.Program == drystone
	switch n := g.IntN(500); {
	case n == 0:
		return nil
	case n < 60 && depth < 4:
		return g.txn(depth + 1)
	case n < 180 && (mayFail || g.user == "root"):
		it := &pb.RangeRequest{Limit: g.Int64N(4), CountOnly: g.oneIn(5), KeysOnly: g.oneIn(5),
			SortOrder: pb.RangeRequest_SortOrder(g.IntN(3)), SortTarget: pb.RangeRequest_SortTarget(g.IntN(5))}
		if it.Key, it.RangeEnd = g.span(); mayFail && g.oneIn(5) {
			it.Revision = g.revision()
		}
		return it
	// etcd crashes on a put of a key that the txn has deleted, at the latest after an automatic compaction there.
	case n < 430 && !g.deletedFromKey:
		return g.put()
	case n < 300 && g.to.Program == drystone:
		return &pb.PutRequest{Key: key(g.IntN(keyCount)), IgnoreValue: true}
	}
	return g.delete()
}

// auth spares the user root, which steers the stream.
func (g *generator) auth() (string, proto.Message) {
	g.user, g.byToken = pick(g, "root", "root", "root", g.user), g.oneIn(5)
	user, role := pick(g, users...), pick(g, users...)
	if g.oneIn(15) {
		user, role = pick(g, user, "", "other"), pick(g, "", "other")
	}
	from, end := key(g.IntN(4)*50), pick(g, nil, []byte{0}, key(100), key(300), key(999))
	switch n := g.IntN(40); {
	case n < 4:
		return "Auth/UserAdd", &pb.AuthUserAddRequest{Name: user, Password: password, Options: pick(g, nil, &authpb.UserAddOptions{NoPassword: g.oneIn(4)})}
	case n < 5:
		return "Auth/UserDelete", &pb.AuthUserDeleteRequest{Name: user}
	case n < 7:
		return "Auth/UserChangePassword", &pb.AuthUserChangePasswordRequest{Name: user, Password: pick(g, password, password, password, "")}
	case n < 16:
		return "Auth/UserGrantRole", &pb.AuthUserGrantRoleRequest{User: user, Role: pick(g, role, role, role, role, role, "root")}
	case n < 19:
		return "Auth/UserRevokeRole", &pb.AuthUserRevokeRoleRequest{Name: user, Role: pick(g, role, "root")}
	case n < 23:
		return "Auth/RoleAdd", &pb.AuthRoleAddRequest{Name: role}
	case n < 24:
		return "Auth/RoleDelete", &pb.AuthRoleDeleteRequest{Role: role}
	case n < 27:
		return "Auth/RoleRevokePermission", &pb.AuthRoleRevokePermissionRequest{Role: role, Key: from, RangeEnd: end}
	}
	perm := &authpb.Permission{PermType: pick[authpb.Permission_Type](g, 0, 1, 2, 2, 2, 5), Key: from, RangeEnd: end}
	if g.oneIn(30) {
		perm = nil
	}
	return "Auth/RoleGrantPermission", &pb.AuthRoleGrantPermissionRequest{Name: role, Perm: perm}
}
