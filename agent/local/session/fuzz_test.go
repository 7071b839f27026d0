package session

import (
	"encoding/binary"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/agent/local/uplink"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
)

// The steps that FuzzStream plays. After each step come two bytes with a length, and then
// as many bytes.
const (
	stepAsk    = iota // a request of the application, on a new stream if there is none
	stepAnswer        // the bytes are the answer to each proposal that was sent
	stepDown          // a frame from the leader
	stepPass          // time passes: the first byte is the number of tenths of a second
	stepRelink
	stepFill // more acquires than the window has room for
	stepFull // the leader's queue refuses each proposal that was sent
	steps
)

func step(kind byte, m proto.Message) []byte {
	var b []byte
	if m != nil {
		b, _ = proto.Marshal(m)
	}
	return append(binary.BigEndian.AppendUint16([]byte{kind}, uint16(len(b))), b...)
}

// FuzzStream: the application may say anything, and the leader may answer anything, in
// any order. The agent never sends anything that would break the link, which all its
// sessions share, and never makes an invalid command of its own.
func FuzzStream(f *testing.F) {
	id := ID{1}
	ask := func(r *api.SessionRequest) []byte { return step(stepAsk, r) }
	open := ask(&api.SessionRequest{Request: &api.SessionRequest_Open{Open: &api.Open{
		Session: id[:], Secret: secret, Seq: 1, TtlNanos: uint64(usualTTL), ClockNanos: uint64(1000 * time.Second)}}})
	attached := step(stepAnswer, &command.Result{Code: command.Code_CODE_OK, Attachment: 1, Incarnation: 7, TtlNanos: uint64(usualTTL)})
	acquire := ask(&api.SessionRequest{AckMark: 1, Request: &api.SessionRequest_Acquire{Acquire: &api.Acquire{
		Seq: 2, Lock: "l", Metadata: map[string]string{"a": "b"}}}})
	granted := held(2, "l", 5)
	granted.Code = command.Code_CODE_OK
	release := ask(&api.SessionRequest{Request: &api.SessionRequest_Release{Release: &api.Release{Seq: 3, Hold: 2, Token: 5}}})
	list := ask(&api.SessionRequest{Request: &api.SessionRequest_Reconcile{Reconcile: &api.Reconcile{
		Next: 4, Named: []*api.Belief{{Seq: 2, Token: 5, Lock: "l"}, {Seq: 3}}}}})
	resume := ask(&api.SessionRequest{Request: &api.SessionRequest_Resume{Resume: &api.Resume{
		Session: id[:], Secret: secret, Seq: 9, TtlNanos: uint64(usualTTL)}}})
	pass := append(step(stepPass, nil)[:1], 0, 1, 40)
	for _, story := range [][][]byte{
		{open, attached, acquire, step(stepAnswer, granted), release, pass, step(stepRelink, nil), pass},
		{open, attached, step(stepFill, nil), step(stepRelink, nil), acquire, attached, step(stepFill, nil), list},
		{open, attached, step(stepFill, nil), step(stepFull, nil), acquire, pass, attached, resume, resume, attached},
		{resume, attached, list, step(stepAnswer, &command.Result{Code: command.Code_CODE_OK}), acquire, step(stepRelink, nil)},
		{open, attached, ask(&api.SessionRequest{Request: &api.SessionRequest_SetTtl{SetTtl: &api.SetTTL{Seq: 5, TtlNanos: 1}}}), pass,
			ask(&api.SessionRequest{Request: &api.SessionRequest_Cancel{Cancel: &api.Cancel{Target: 2}}}),
			ask(&api.SessionRequest{Request: &api.SessionRequest_End{End: &api.End{}}})},
		{ask(&api.SessionRequest{Request: &api.SessionRequest_Join{Join: &api.Join{Session: id[:], Secret: secret}}}), pass, pass},
	} {
		var all []byte
		for _, s := range story {
			all = append(all, s...)
		}
		f.Add(all)
	}
	f.Fuzz(func(t *testing.T, story []byte) {
		holdersSide(t, func(t *testing.T, s *side) {
			var a *app
			for range 64 {
				if len(story) < 3 {
					break
				}
				kind, n := story[0]%steps, min(int(binary.BigEndian.Uint16(story[1:])), len(story)-3)
				with := story[3 : 3+n]
				story = story[3+n:]
				switch kind {
				case stepAsk:
					r := &api.SessionRequest{}
					if proto.Unmarshal(with, r) != nil {
						continue
					}
					if a == nil || isClosed(a.closed) {
						a = s.connect(a)
					}
					a.say(r)
				case stepAnswer:
					for _, p := range judged(t, s) {
						r := &command.Result{}
						if proto.Unmarshal(with, r) == nil {
							s.applied(p, r)
						}
					}
				case stepDown:
					d := &link.Down{}
					if proto.Unmarshal(with, d) == nil && link.CheckDown(d) == nil {
						s.down(d)
					}
				case stepPass:
					if n > 0 {
						s.pass(time.Duration(with[0]) * 100 * time.Millisecond)
					}
					s.h.Tick()
				case stepFill:
					for i := uint64(0); i < 300 && a != nil && !isClosed(a.closed); i++ {
						a.acquire(100+i, fmt.Sprint(i%100))
					}
				case stepFull:
					for _, p := range judged(t, s) {
						s.down(&link.Down{Frame: &linkpb.Down_Proposed{Proposed: &linkpb.Proposed{Id: p.Id, Outcome: linkpb.Proposed_OUTCOME_QUEUE_FULL}}})
					}
				case stepRelink:
					judged(t, s)
					s.relink()
				}
				synctest.Wait()
				checkDeliveries(t, s.h)
			}
			judged(t, s)
		})
	})
}

// checkDeliveries fails unless the link, the pacer and each session's counts agree with where the requests are.
func checkDeliveries(t *testing.T, h *Host) {
	h.mu.Lock()
	defer h.mu.Unlock()
	onLink, requests := map[*entry]bool{}, 0
	for p := range h.up.All() {
		if p.what == proposeRequest {
			onLink[p.request()] = true
			requests++
		}
	}
	backlog, acquires := 0, 0
	for _, s := range h.sessions {
		inBacklog, parked := len(s.entriesAt(uplink.InBacklog)), len(s.entriesAt(uplink.Parked))
		if inBacklog != s.waiting.InBacklog() || parked != s.waiting.Parked() || parked > 0 && !s.resync.parking {
			t.Fatalf("%d acquires are in the backlog and %d parked, but the session counts %+v", inBacklog, parked, s.waiting)
		}
		backlog += inBacklog
		for _, e := range s.entriesAt(uplink.InFlight) {
			if !onLink[e] || !e.delivery.MaybeApplied() {
				t.Fatalf("request %d is in flight after %d attempts; on the link: %v", e.seq, e.delivery.Attempts(), onLink[e])
			}
			if command.AcquireOf(e.cmd) != nil {
				acquires++
			}
		}
	}
	// The window also has the acquires whose callers have left.
	if n := h.pacer.InFlight(); backlog != h.pacer.Backlog() || n < acquires || n > requests {
		t.Fatalf("the pacer has %d in the backlog and %d in flight, want %d and %d to %d", h.pacer.Backlog(), n, backlog, acquires, requests)
	}
}

// judged takes the frames that were sent, and fails if the link or the state machine
// would not accept one.
func judged(t *testing.T, s *side) (proposals []*linkpb.Propose) {
	for _, f := range s.frames() {
		if err := link.CheckUp(f); err != nil {
			t.Fatalf("no link carries %v: %v", f, err)
		}
		p := f.GetPropose()
		if p == nil {
			continue
		}
		switch p.Command.Kind.(type) {
		case *command.Command_Reconcile, *command.Command_Acknowledge, *command.Command_Leave:
			// The agent made this command itself, so no application would learn why it is
			// refused.
			if complaint := command.Valid(p.Command); complaint != "" && ID(p.Command.Session) != (ID{}) {
				t.Fatalf("invalid: %s: %v", complaint, p.Command)
			}
		}
		if size := proto.Size(p); size > link.MessageBytesMax/2 {
			t.Fatalf("a proposal of %d bytes", size)
		}
		proposals = append(proposals, p)
	}
	return proposals
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
