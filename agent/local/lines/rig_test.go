package lines

import (
	"bufio"
	"context"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/raftlock/raftlock/agent/local/session"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

const (
	key = "0123456789abcdef0123456789abcdef"
	// start is what the agent's clock shows when a test begins.
	start = 100 * time.Second
	open  = `{"op":"hello","id":1,"key":"` + key + `","ttl_ms":10000,"now":5000}`
	// welcome answers a hello with key.
	welcome = `{"op":"welcome","protocol":4,"session":"ba1c732e80cb502b8a31514ff8812540"}`
)

// resume returns a hello with id 9, whose deadline is 4 s ahead.
func resume(locks string) string {
	return `{"op":"hello","id":9,"key":"` + key + `","ttl_ms":10000,"now":5000,"until":9000,"locks":[` + locks + `]}`
}

// A rig is one connection. The test plays the client on one side, and the Host on the other.
type rig struct {
	t      *testing.T
	client net.Conn
	stream session.Stream
	memory atomic.Int64
	// reading is held while the client does not read.
	reading chan struct{}

	mu       sync.Mutex // guards the rest
	lines    []string
	requests []*api.SessionRequest
	ended    error // what Recv returned last
	refused  []api.Reason
	// answer, if it is set, plays the Host.
	answer func(*api.SessionRequest) []*api.SessionResponse
}

func onRig(t *testing.T, f func(*rig)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		client, server := net.Pipe()
		r, began := &rig{t: t, client: client, reading: make(chan struct{}, 1)}, time.Now()
		var running sync.WaitGroup
		defer running.Wait()
		defer client.Close()
		running.Go(func() {
			Serve(t.Context(), server, Config{
				Host: r, Clock: func() time.Duration { return start + time.Since(began) }, CountMemory: func(n int) { r.memory.Add(int64(n)) },
			})
		})
		running.Go(r.read)
		synctest.Wait()
		f(r)
	})
}

func (r *rig) read() {
	in := bufio.NewReader(r.client)
	for {
		r.reading <- struct{}{}
		<-r.reading
		line, err := in.ReadString('\n')
		if err != nil {
			line = "EOF"
		}
		r.mu.Lock()
		r.lines = append(r.lines, strings.TrimSpace(line))
		r.mu.Unlock()
		if err != nil {
			return
		}
	}
}

func (r *rig) Serve(_ context.Context, st session.Stream, _ session.Peer) error {
	r.stream = st
	for {
		q, err := st.Recv()
		r.mu.Lock()
		if r.ended = err; err == nil {
			r.requests = append(r.requests, q)
		}
		answer := r.answer
		r.mu.Unlock()
		if err != nil {
			return err
		}
		if answer != nil {
			for _, x := range answer(q) {
				_ = st.Send(x)
			}
		}
	}
}

func (r *rig) Refused(_ session.Peer, _ string, why api.Reason, _ string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.refused = append(r.refused, why)
}

// says sends lines as the client.
func (r *rig) says(lines ...string) {
	_, _ = io.WriteString(r.client, strings.Join(lines, "\n")+"\n")
	synctest.Wait()
}

// responds sends responses as the Host.
func (r *rig) responds(responses ...*api.SessionResponse) {
	for _, x := range responses {
		_ = r.stream.Send(x)
	}
	synctest.Wait()
}

// opened opens the session, and forgets what was said for that.
func (r *rig) opened() {
	r.says(open)
	r.responds(attached(start + 9800*time.Millisecond))
	r.hears(welcome, `{"op":"valid","until":14604}`)
	r.asked()
}

// heard returns what the client has read since the last call.
func (r *rig) heard() (lines []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	lines, r.lines = r.lines, nil
	return lines
}

func (r *rig) hears(want ...string) {
	r.t.Helper()
	if got := r.heard(); !slices.Equal(got, want) {
		r.t.Fatalf("the client read\n%s\nand not\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// asked returns what the Host has got since the last call, without mere acknowledgements.
func (r *rig) asked() (requests []*api.SessionRequest) {
	r.mu.Lock()
	defer r.mu.Unlock()
	requests, r.requests = r.requests, nil
	return slices.DeleteFunc(requests, func(q *api.SessionRequest) bool { return q.Request == nil })
}

// asks compares what the Host has got with messages such as *api.Release.
func (r *rig) asks(want ...proto.Message) {
	r.t.Helper()
	got := r.asked()
	if !slices.EqualFunc(got, want, func(q *api.SessionRequest, w proto.Message) bool {
		m := q.ProtoReflect()
		return proto.Equal(m.Get(m.WhichOneof(m.Descriptor().Oneofs().Get(0))).Message().Interface(), w)
	}) {
		r.t.Fatalf("the Host got %v, and not %v", got, want)
	}
}

func attached(deadline time.Duration) *api.SessionResponse {
	return &api.SessionResponse{Response: &api.SessionResponse_Attached{Attached: &api.Attached{
		Reason: api.Reason_REASON_OK, DeadlineNanos: uint64(deadline), TtlNanos: uint64(10 * time.Second),
	}}}
}

func renewed(deadline time.Duration) *api.SessionResponse {
	return &api.SessionResponse{Response: &api.SessionResponse_Lease{Lease: &api.Lease{DeadlineNanos: uint64(deadline)}}}
}

func updated(st *api.Standing) *api.SessionResponse {
	return &api.SessionResponse{Response: &api.SessionResponse_Update{Update: &api.Update{Standing: st}}}
}

func reconciled(all ...*api.Standing) *api.SessionResponse {
	return &api.SessionResponse{Response: &api.SessionResponse_Reconciled{Reconciled: &api.Reconciled{Standings: all}}}
}

func held(id, token uint64) *api.Standing {
	return &api.Standing{Seq: id, State: api.Standing_STATE_HELD, Token: token}
}

func revoked(id, token uint64) *api.Standing {
	return &api.Standing{Seq: id, State: api.Standing_STATE_HELD, Token: token, Revoked: true}
}

func waiting(id uint64) *api.Standing {
	return &api.Standing{Seq: id, State: api.Standing_STATE_WAITING, Position: 1}
}

func gone(id uint64, why api.Reason) *api.Standing {
	return &api.Standing{Seq: id, State: api.Standing_STATE_GONE, Reason: why}
}
