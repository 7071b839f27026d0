package leader

import (
	"context"
	"crypto/sha256"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"

	"github.com/raftlock/raftlock/agent/cluster/tenants"
	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
)

// These repeat the limits of package guard.
const (
	paceFactor, paceMin, paceStep = 4, 1000, 50 * time.Millisecond
	slotsMax, allSlotsMax         = 256, 2048
	listsMax, listRest            = 256, 9
	freeBeats                     = 4
)

// withTenants runs f on virtual time, with a leader whose cluster accepts tenants.
func withTenants(t *testing.T, f func(*testing.T, *voter)) {
	synctest.Test(t, func(t *testing.T) {
		v := newVoter(t)
		clock := v.clock
		v.clock = func() time.Duration { return clock() + time.Duration(v.skew.Add(v.readingTakes.Load())) }
		v.start()
		defer v.stop()
		f(t, v)
		v.node.Inspect(func(s *fsm.State) {
			if err := s.Check(); err != nil {
				t.Error(err)
			}
		})
	})
}

func tenant(name string) *tenants.Tenant {
	return &tenants.Tenant{Name: name, Prefixes: []string{name + "/", "both/"},
		Quotas: tenants.Quotas{Sidecars: 500, Memory: 16 << 20, RequestsPerSecond: 1000}}
}

// sidecar is the other end of a link. It sends whatever its test wants.
type sidecar struct {
	t       testing.TB
	hello   *linkpb.Hello
	welcome *linkpb.Welcome
	up      chan []*link.Up
	next    []*link.Up   // taken from up, but not received yet
	decoded atomic.Int64 // how many bytes the leader has received
	closed  chan struct{}
	revoke  func() // ends its login
	once    sync.Once
	reads   sync.RWMutex // locked while the sidecar does not read

	mu     sync.Mutex
	got    []*link.Down
	lastID uint64
}

func (s *sidecar) NextBytes() (int, error) {
	if s.next == nil {
		select {
		case s.next = <-s.up:
		case <-s.closed:
			return 0, link.ErrClosed
		}
	}
	return proto.Size(&linkpb.UpBatch{Frames: s.next}), nil
}

func (s *sidecar) Recv() (frames []*link.Up, err error) {
	bytes, err := s.NextBytes()
	s.decoded.Add(int64(bytes))
	frames, s.next = s.next, nil
	return frames, err
}

func (s *sidecar) Send(frames []*link.Down) error {
	if !s.reads.TryRLock() {
		<-s.closed
		return link.ErrClosed
	}
	defer s.reads.RUnlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.got = append(s.got, frames...)
	return nil
}

func (s *sidecar) Close() { s.once.Do(func() { close(s.closed) }) }

func (s *sidecar) isClosed() bool {
	synctest.Wait()
	select {
	case <-s.closed:
		return true
	default:
		return false
	}
}

func (v *voter) connect(t *tenants.Tenant, pod string) *sidecar {
	return v.login(tenants.Login{Tenant: t}, &linkpb.Hello{Agent: pod, Incarnation: link.Incarnation([]byte(t.Name + pod)), Link: 1})
}

func (v *voter) login(login tenants.Login, hello *linkpb.Hello) *sidecar {
	s := &sidecar{t: v.t, hello: hello, welcome: &linkpb.Welcome{}, up: make(chan []*link.Up, 1<<10), closed: make(chan struct{})}
	welcomed := make(chan struct{})
	ctx, revoke := context.WithCancel(context.Background())
	s.revoke = revoke
	go v.leader.ServeTenant(ctx, login, hello, s.welcome, func(*linkpb.Welcome) error { close(welcomed); return nil }, s)
	<-welcomed
	return s
}

// host connects an agent that has the cluster's key.
func (v *voter) host(name string) *sidecar {
	s := &sidecar{t: v.t, hello: &linkpb.Hello{Agent: name, Incarnation: link.Incarnation([]byte(name)), Link: 1},
		welcome: &linkpb.Welcome{Tenant: &linkpb.TenantWelcome{Agent: name}}, up: make(chan []*link.Up, 1<<10), closed: make(chan struct{})}
	go v.leader.Serve(s.hello, s)
	return s
}

func (s *sidecar) name() string { return s.welcome.Tenant.Agent }

// frames returns the frames received so far that match.
func (s *sidecar) frames(match func(*link.Down) bool) (found []*link.Down) {
	synctest.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, f := range s.got {
		if match(f) {
			found = append(found, f)
		}
	}
	return found
}

// await waits for a frame, and returns nil after a minute.
func (s *sidecar) await(match func(*link.Down) bool) *link.Down {
	for waited, step := time.Duration(0), time.Millisecond; waited < time.Minute; waited, step = waited+step, min(2*step, 200*time.Millisecond) {
		if found := s.frames(match); len(found) > 0 {
			return found[0]
		}
		time.Sleep(step)
	}
	return nil
}

// post sends commands without waiting, and returns the id of the last one.
func (s *sidecar) post(commands ...*command.Command) uint64 {
	frames := make([]*link.Up, len(commands))
	for i, c := range commands {
		s.lastID++
		frames[i] = &link.Up{Frame: &linkpb.Up_Propose{Propose: &linkpb.Propose{Id: s.lastID, Command: proto.CloneOf(c)}}}
	}
	s.up <- frames
	return s.lastID
}

func (s *sidecar) result(id uint64) *command.Result {
	return s.await(func(f *link.Down) bool { return f.GetProposed().GetId() == id }).GetProposed().GetResult()
}

func (s *sidecar) want(code command.Code, c *command.Command) *command.Result {
	s.t.Helper()
	r := s.result(s.post(c))
	if r.GetCode() != code {
		s.t.Fatalf("%.300v: got %v, want %v", c, r, code)
	}
	return r
}

func (s *sidecar) ok(c *command.Command) *command.Result {
	s.t.Helper()
	return s.want(command.Code_CODE_OK, c)
}

func (s *sidecar) postQuery(q *linkpb.Query) uint64 {
	s.lastID++
	q.Id = s.lastID
	s.up <- []*link.Up{{Frame: &linkpb.Up_Query{Query: q}}}
	return q.Id
}

func (s *sidecar) answer(id uint64) *linkpb.QueryAnswer {
	return s.await(func(f *link.Down) bool { return f.GetQuery().GetId() == id }).GetQuery()
}

func (s *sidecar) ask(q *linkpb.Query) *linkpb.QueryAnswer { return s.answer(s.postQuery(q)) }

func (s *sidecar) beat(b *linkpb.Beat) *linkpb.BeatAnswer {
	s.lastID++
	b.Number = s.lastID
	s.up <- []*link.Up{{Frame: &linkpb.Up_Beat{Beat: b}}}
	return s.await(func(f *link.Down) bool { return f.GetBeat().GetNumber() == b.Number }).GetBeat()
}

// session makes the commands of one session.
type session struct {
	id              fsm.ID
	attachment, seq uint64
}

func idOf(name string) fsm.ID {
	sum := sha256.Sum256([]byte(name))
	return fsm.ID(sum[:16])
}

var secretHash = make([]byte, command.SecretHashBytes)

func (s *sidecar) agent() *command.Agent {
	return &command.Agent{Name: s.name(), Incarnation: s.hello.Incarnation}
}

func (s *sidecar) opening(id fsm.ID) *command.Command {
	return &command.Command{Session: id[:], Seq: 1, Kind: &command.Command_Open{Open: &command.Open{
		SecretHash: secretHash, Agent: s.agent(), TtlNanos: uint64(time.Hour), Identity: "uid:1@" + s.name()}}}
}

func (s *sidecar) open(id fsm.ID) *session {
	s.t.Helper()
	return &session{id: id, attachment: s.ok(s.opening(id)).Attachment, seq: 1}
}

func (s *session) with(c *command.Command) *command.Command {
	c.Session, c.Attachment = s.id[:], s.attachment
	return c
}

func (s *session) acquire(lock string) *command.Command {
	s.seq++
	return s.with(&command.Command{Seq: s.seq, Kind: &command.Command_Acquire{Acquire: &command.Acquire{Lock: lock}}})
}

func (s *session) release(hold *command.Standing) *command.Command {
	s.seq++
	return s.with(&command.Command{Seq: s.seq, Kind: &command.Command_Release{Release: &command.Release{Hold: hold.Seq, Token: hold.Token}}})
}

func (s *session) end(reason command.EndReason) *command.Command {
	return s.with(&command.Command{Kind: &command.Command_End{End: &command.End{Reason: reason}}})
}

func (s *session) acknowledge() *command.Command {
	return s.with(&command.Command{Kind: &command.Command_Acknowledge{Acknowledge: &command.Acknowledge{}}})
}

func (s *sidecar) plain(lock string) *command.Command {
	return &command.Command{Kind: &command.Command_PlainAcquire{PlainAcquire: &command.PlainAcquire{
		Owner: "o", Lock: lock, TtlNanos: uint64(time.Hour), Identity: "uid:1@" + s.name()}}}
}

func get(lock string) *linkpb.Query {
	return &linkpb.Query{Query: &linkpb.Query_Get{Get: &linkpb.GetLock{Lock: lock, People: true}}}
}

func list(prefix string) *linkpb.Query {
	return &linkpb.Query{Query: &linkpb.Query_List{List: &linkpb.ListLocks{Prefix: prefix, People: true}}}
}

func watchAfter(p *linkpb.Position) *linkpb.Query {
	return &linkpb.Query{Query: &linkpb.Query_Watch{Watch: &linkpb.WatchLocks{After: p}}}
}

func (v *voter) isHeld(lock string) bool {
	_, held := v.node.StaleView().Get(lock)
	return held
}

func (v *voter) memory(tenant string) (bytes int64) {
	v.node.Inspect(func(s *fsm.State) { bytes = s.TenantBytes(tenant) })
	return bytes
}

// overspend takes two seconds of the slowest pace from a tenant. It needs many links, because each waits
// while the tenant is in debt.
func (v *voter) overspend(t *tenants.Tenant) {
	for i := range paceMin {
		s := v.connect(t, fmt.Sprint("spender", i))
		s.post(s.plain(strings.Repeat("x", 1<<10)))
		synctest.Wait()
		s.Close()
	}
}

// stall keeps the leader from admitting commands, until resume is called.
func (v *voter) stall() (resume func()) {
	stalled := make(chan struct{})
	c := &command.Command{Kind: &command.Command_SetVersion{SetVersion: &command.SetVersion{Version: 1}}}
	if err := v.leader.leadership.Propose(consensus.Proposal{Command: c, Done: func(*command.Result, error) { <-stalled }}); err != nil {
		v.t.Fatal(err)
	}
	time.Sleep(20 * time.Millisecond)
	return func() { synctest.Wait(); close(stalled) }
}

// log returns the data of all log entries.
func (v *voter) log() (data string) {
	last, _ := v.cfg.Logs.LastIndex()
	for i := range last {
		var entry raft.Log
		if v.cfg.Logs.GetLog(i+1, &entry) == nil {
			data += string(entry.Data)
		}
	}
	return data
}
