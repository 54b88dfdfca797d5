package mixed

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	"drystone/load/internal/must"
)

// A client calls one member.
type client struct {
	pb.KVClient
	pb.LeaseClient
	pb.AuthClient
	pb.ClusterClient
	pb.MaintenanceClient
	conn patient
}

// as returns a client with this name in its certificate. A token takes precedence.
func (m *member) as(name, token string) client {
	if m.conns[name] == nil {
		transport := insecure.NewCredentials()
		if m.cluster.IsSecure {
			transport = credentials.NewTLS(m.cluster.tls(name))
		}
		_, address, _ := strings.Cut(m.ClientURL, "//")
		pause := backoff.Config{BaseDelay: 50 * time.Millisecond, Multiplier: 1.2, MaxDelay: time.Second}
		m.conns[name] = must.Get(grpc.NewClient("passthrough:///"+address, grpc.WithTransportCredentials(transport),
			grpc.WithConnectParams(grpc.ConnectParams{Backoff: pause, MinConnectTimeout: *patience})))
	}
	p := patient{m.conns[name], m, token}
	return client{pb.NewKVClient(p), pb.NewLeaseClient(p), pb.NewAuthClient(p), pb.NewClusterClient(p), pb.NewMaintenanceClient(p), p}
}

// A patient connection repeats calls that an election interrupts, so they may take effect twice.
type patient struct {
	*grpc.ClientConn
	member *member
	token  string
}

var (
	interrupted = regexp.MustCompile(`Unavailable|(?i)deadline ?exceeded|CANCEL|proposal dropped|too many requests|not a primary|is old`)
	doneBefore  = regexp.MustCompile(`already exists|(member|name|lease) not found|not granted`)
)

func withToken(ctx context.Context, token string) context.Context {
	if token == "" {
		return ctx
	}
	return metadata.AppendToOutgoingContext(ctx, "token", token)
}

func (p patient) Invoke(ctx context.Context, method string, in, out any, options ...grpc.CallOption) (err error) {
	ctx, cancel := context.WithTimeout(withToken(ctx, p.token), *patience)
	defer cancel()
	for try := 0; try == 0 || ctx.Err() == nil; try++ {
		p.member.mustRun()
		err = p.ClientConn.Invoke(ctx, method, in, out, options...)
		if err == nil || try > 0 && doneBefore.MatchString(err.Error()) {
			return nil
		}
		if !interrupted.MatchString(err.Error()) {
			break
		}
		time.Sleep(50 * time.Millisecond)
	}
	return fmt.Errorf("%v, %s: %w", p.member, method, err)
}

// fetch returns the body of a response of the client port.
func (m *member) fetch(method, path string) string {
	return m.cluster.send(must.Get(http.NewRequest(method, m.ClientURL+path, nil)))
}

func (c *cluster) send(request *http.Request) string {
	transport := &http.Transport{DisableKeepAlives: true}
	if c.IsSecure {
		transport.TLSClientConfig = c.tls("root")
	}
	response := must.Get((&http.Client{Transport: transport, Timeout: *patience}).Do(request))
	defer response.Body.Close()
	return string(must.Get(io.ReadAll(response.Body)))
}

func (c client) status() *pb.StatusResponse { return must.Get(c.Status(ctx, &pb.StatusRequest{})) }

func (c client) put(key, value string) int64 {
	return must.Get(c.Put(ctx, put(key, value).GetRequestPut())).Header.Revision
}

func (c client) putMany(count int) {
	for i := range count {
		c.put(fmt.Sprint("many", i%10), fmt.Sprint(i))
	}
}

func (c client) attach(key string, lease int64) error {
	return errOf(c.Put(ctx, &pb.PutRequest{Key: []byte(key), Value: []byte("leased"), Lease: lease}))
}

// get reads the member's own store.
func (c client) get(key string) string {
	for _, it := range must.Get(c.Range(ctx, &pb.RangeRequest{Key: []byte(key), Serializable: true})).Kvs {
		return string(it.Value)
	}
	return ""
}

func (c client) txn(ops ...*pb.RequestOp) error {
	return errOf(c.Txn(ctx, &pb.TxnRequest{Success: ops}))
}

func (c client) revision() int64 {
	return must.Get(c.Range(ctx, &pb.RangeRequest{Key: []byte("first")})).Header.Revision
}

func (c client) compact() {
	if _, err := c.Compact(ctx, &pb.CompactionRequest{Revision: c.revision()}); err != nil {
		refused(err, "has been compacted")
	}
}

// compactsByItself waits for an automatic compaction.
func (m *member) compactsByItself() {
	old := m.put("automatic", "old")
	m.put("automatic", "new")
	eventually(func() { m.lead(); refused(m.txn(read("automatic", old)), "has been compacted") })
}

func (c client) lease(id, ttl int64) {
	must.Get(c.LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: id, TTL: ttl}))
}

func (c client) revoke(id int64) error {
	return errOf(c.LeaseRevoke(ctx, &pb.LeaseRevokeRequest{ID: id}))
}

func (c client) ttl(id int64) int64 {
	return must.Get(c.LeaseTimeToLive(ctx, &pb.LeaseTimeToLiveRequest{ID: id})).TTL
}

func (c client) alarm(action pb.AlarmRequest_AlarmAction, member uint64, kind pb.AlarmType) []*pb.AlarmMember {
	return must.Get(c.Alarm(ctx, &pb.AlarmRequest{Action: action, MemberID: member, Alarm: kind})).Alarms
}

func (c client) alarms() []*pb.AlarmMember { return c.alarm(pb.AlarmRequest_GET, 0, 0) }

// addUser adds a user with a role of the same name.
func (c client) addUser(name string) {
	must.Get(c.RoleAdd(ctx, &pb.AuthRoleAddRequest{Name: name}))
	must.Get(c.UserAdd(ctx, &pb.AuthUserAddRequest{Name: name, Password: password}))
	must.Get(c.UserGrantRole(ctx, &pb.AuthUserGrantRoleRequest{User: name, Role: name}))
}

func (c client) permit(role string, kind authpb.Permission_Type, key, end string) {
	perm := &authpb.Permission{PermType: kind, Key: []byte(key), RangeEnd: []byte(end)}
	must.Get(c.RoleGrantPermission(ctx, &pb.AuthRoleGrantPermissionRequest{Name: role, Perm: perm}))
}

func (c client) permissions(role string) []*authpb.Permission {
	return must.Get(c.RoleGet(ctx, &pb.AuthRoleGetRequest{Role: role})).Perm
}

func (m *member) enableAuth() {
	m.addUser("root")
	must.Get(m.AuthEnable(ctx, &pb.AuthEnableRequest{}))
	catchUp(m.cluster.running())
}

func (c client) login(name string) string {
	return must.Get(c.Authenticate(ctx, &pb.AuthenticateRequest{Name: name, Password: password})).Token
}

func put(key, value string) *pb.RequestOp {
	return op(&pb.PutRequest{Key: []byte(key), Value: []byte(value)})
}

func read(key string, revision int64) *pb.RequestOp {
	return op(&pb.RangeRequest{Key: []byte(key), Revision: revision})
}

func nest(ops ...*pb.RequestOp) *pb.RequestOp { return op(&pb.TxnRequest{Success: ops}) }

func op(request proto.Message) *pb.RequestOp {
	op := &pb.RequestOp{}
	switch it := request.(type) {
	case *pb.PutRequest:
		op.Request = &pb.RequestOp_RequestPut{RequestPut: it}
	case *pb.RangeRequest:
		op.Request = &pb.RequestOp_RequestRange{RequestRange: it}
	case *pb.DeleteRangeRequest:
		op.Request = &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: it}
	case *pb.TxnRequest:
		op.Request = &pb.RequestOp_RequestTxn{RequestTxn: it}
	}
	return op
}
