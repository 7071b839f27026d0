package fsm

import (
	"fmt"
	"testing"

	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// apply1 applies one command and returns its answer.
func apply1(t testing.TB, s *State, c *command.Command) *command.Result {
	t.Helper()
	o := s.Apply(s.Index()+1, 1, marshal(t, 1, c))
	if o.Void {
		t.Fatal("void")
	}
	return o.Results[0]
}

func openCommand(name, identity string) *command.Command {
	id := sessionID(name)
	return &command.Command{Session: id[:], Seq: 1, Kind: &command.Command_Open{Open: &command.Open{
		SecretHash: secretOf("s"), Agent: &command.Agent{Name: "h", Incarnation: 1}, TtlNanos: command.TTLNanosMin, Identity: identity,
	}}}
}

func opened(t testing.TB, s *State, name string) ID {
	t.Helper()
	if r := apply1(t, s, openCommand(name, "i")); r.Code != command.Code_CODE_OK {
		t.Fatal(r)
	}
	return sessionID(name)
}

func attachedTo(s *State, id ID, seq uint64) *command.Command {
	x, _ := s.Session(id)
	return &command.Command{Session: id[:], Attachment: x.Attachment, Seq: seq}
}

func acquireCommand(s *State, id ID, seq uint64, name string) *command.Command {
	c := attachedTo(s, id, seq)
	c.Kind = &command.Command_Acquire{Acquire: &command.Acquire{Lock: name}}
	return c
}

func cancelCommand(s *State, id ID, target uint64) *command.Command {
	c := attachedTo(s, id, 0)
	c.Kind = &command.Command_Cancel{Cancel: &command.Cancel{Target: target}}
	return c
}

func releaseCommand(s *State, id ID, seq, hold, token uint64) *command.Command {
	c := attachedTo(s, id, seq)
	c.Kind = &command.Command_Release{Release: &command.Release{Hold: hold, Token: token}}
	return c
}

func resumeCommand(id ID, seq uint64) *command.Command {
	return &command.Command{Session: id[:], Seq: seq, Kind: &command.Command_Resume{Resume: &command.Resume{
		SecretHash: secretOf("s"), Agent: &command.Agent{Name: "h", Incarnation: 2},
	}}}
}

func wantCode(t *testing.T, r *command.Result, want command.Code) {
	t.Helper()
	if r.Code != want {
		t.Fatalf("got %v, want %v", r, want)
	}
}

// wantLimit verifies that r is a refusal because of a limit, and says which limit.
func wantLimit(t *testing.T, r *command.Result, want command.Limit) {
	t.Helper()
	wantCode(t, r, command.Code_CODE_LIMIT)
	if r.Limit != want || r.Detail == "" {
		t.Fatalf("got %v, want %v", r, want)
	}
}

func checked(t *testing.T, s *State) {
	t.Helper()
	if err := s.Check(); err != nil {
		t.Fatal(err)
	}
	restored(t, s)
}

// TestLimitClaims verifies the bound on the waits and holds of a session. It depends on the
// cluster's version, because older releases apply the same log at version 1.
func TestLimitClaims(t *testing.T) {
	needs.Long(t)
	for version, limit := range map[uint32]uint64{1: 4096, 2: 131072} {
		t.Run(fmt.Sprint("version ", version), func(t *testing.T) {
			s := New()
			apply1(t, s, &command.Command{Kind: &command.Command_SetVersion{SetVersion: &command.SetVersion{Version: version}}})
			id := opened(t, s, "a")
			for from := uint64(0); from < limit; from += 256 {
				var cs []*command.Command
				for i := from; i < from+256; i++ {
					cs = append(cs, acquireCommand(s, id, 2+i, fmt.Sprint(i/2)))
				}
				for _, r := range s.Apply(s.Index()+1, 1, marshal(t, 1, cs...)).Results {
					wantCode(t, r, command.Code_CODE_OK)
				}
			}
			if n := s.session(id).waitsAndHolds(); uint64(n) != limit {
				t.Fatalf("%d waits and holds, want %d", n, limit)
			}
			hash := s.session(id).waitsAndHolds()
			over := acquireCommand(s, id, limit+900, "free")
			r := apply1(t, s, over)
			wantLimit(t, r, command.Limit_LIMIT_HOLDS_AND_WAITS)
			if r.Standings[0].Gone != command.Gone_GONE_LIMIT || s.session(id).waitsAndHolds() != hash {
				t.Fatalf("got %v", r)
			}
			// A late copy of a refused acquire must not get the lock, even if there is room
			// now.
			wantCode(t, apply1(t, s, releaseCommand(s, id, limit+901, 2, 1)), command.Code_CODE_OK)
			r = apply1(t, s, over)
			wantLimit(t, r, command.Limit_LIMIT_HOLDS_AND_WAITS)
			checked(t, s)
		})
	}
}

// TestLimitEnded ends a session with more locks than one command may free. Each command frees a
// part, and another session gets these locks. The agent is notified of each, because the session
// may go on after all.
func TestLimitEnded(t *testing.T) {
	needs.Long(t)
	const n = 2*command.EndedMax + 1
	for name, end := range map[string]func(*command.Command){
		"end":   func(c *command.Command) { c.Kind = &command.Command_End{End: &command.End{}} },
		"leave": func(c *command.Command) { c.Kind = &command.Command_Leave{Leave: &command.Leave{Process: 7}} },
		"reconcile": func(c *command.Command) {
			c.Kind = &command.Command_Reconcile{Reconcile: &command.Reconcile{Next: n + 2}}
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := holding(t, n, n, true)
			holder, waiter := sessionID("holder 0"), sessionID("waiter 0")
			wantCode(t, apply1(t, s, &command.Command{Session: holder[:], Kind: &command.Command_Join{Join: &command.Join{
				SecretHash: secretOf("s"), Process: &command.Process{Id: 7},
			}}}), command.Code_CODE_OK)
			for part := 1; part <= 2; part++ {
				c := attachedTo(s, holder, 0)
				end(c)
				o := s.Apply(s.Index()+1, 1, marshal(t, 1, c))
				wantLimit(t, o.Results[0], command.Limit_LIMIT_ENDED)
				gone, granted := 0, 0
				for _, e := range o.Events[0] {
					switch e.Kind {
					case EventGone:
						gone++
					case EventGranted:
						granted++
					}
				}
				if want := map[bool]int{true: 0, false: command.EndedMax}[name == "reconcile"]; gone != want || granted != command.EndedMax {
					t.Fatalf("%d holds gone, %d granted", gone, granted)
				}
				if i, _ := s.Session(waiter); i.Holds != part*command.EndedMax {
					t.Fatalf("%d holds passed on", i.Holds)
				}
				checked(t, s)
			}
			c := attachedTo(s, holder, 0)
			end(c)
			wantCode(t, apply1(t, s, c), command.Code_CODE_OK)
			if _, alive := s.Session(holder); alive != (name == "reconcile") {
				t.Errorf("alive: %v", alive)
			}
			if i, _ := s.Session(waiter); i.Holds != n {
				t.Errorf("%d holds passed on", i.Holds)
			}
			checked(t, s)
		})
	}
}

// TestLimitAnswers reaches one bound on unacknowledged answers after the other.
func TestLimitAnswers(t *testing.T) {
	s := New()
	id := opened(t, s, "a")
	apply1(t, s, acquireCommand(s, id, 2, "L"))
	seq := uint64(100)
	upTo := func(n uint32) {
		for s.session(id).answers < n {
			seq++
			wantCode(t, apply1(t, s, cancelCommand(s, id, seq)), command.Code_CODE_OK)
		}
	}
	upTo(command.AnswersMax)
	ttl := attachedTo(s, id, 3)
	ttl.Kind = &command.Command_SetTtl{SetTtl: &command.SetTTL{TtlNanos: command.TTLNanosMin}}
	wantLimit(t, apply1(t, s, ttl), command.Limit_LIMIT_ANSWERS)
	wantLimit(t, apply1(t, s, acquireCommand(s, id, 4, "M")), command.Limit_LIMIT_ANSWERS)
	if s.request(id, 4) != nil {
		t.Fatal("a refusal for want of room was recorded")
	}
	wantCode(t, apply1(t, s, resumeCommand(id, 5)), command.Code_CODE_OK)

	upTo(command.AnswersHardMax)
	wantLimit(t, apply1(t, s, cancelCommand(s, id, seq+1)), command.Limit_LIMIT_ANSWERS)
	wantCode(t, apply1(t, s, cancelCommand(s, id, seq)), command.Code_CODE_OK)
	release := releaseCommand(s, id, 6, 2, 1)
	wantCode(t, apply1(t, s, release), command.Code_CODE_OK)
	if s.request(id, 6) != nil {
		t.Fatal("the release's answer was cached")
	}
	wantCode(t, apply1(t, s, release), command.Code_CODE_NOT_HELD)

	for s.session(id).answers < command.AnswersResumeMax {
		seq++
		wantCode(t, apply1(t, s, resumeCommand(id, seq)), command.Code_CODE_OK)
	}
	wantLimit(t, apply1(t, s, resumeCommand(id, seq+1)), command.Limit_LIMIT_ANSWERS)
	// A command acknowledges answers before it is compared with the bound. So the
	// resume that was refused is accepted when it acknowledges them itself.
	again := resumeCommand(id, seq+1)
	again.AckMark = seq
	wantCode(t, apply1(t, s, again), command.Code_CODE_OK)
	checked(t, s)
}

func TestLimitSingles(t *testing.T) {
	s := New()
	id := opened(t, s, "a")
	for i := range uint64(command.SinglesMax + 10) {
		c := attachedTo(s, id, 0)
		c.AckAbove = []uint64{10 + i}
		c.Kind = &command.Command_Acknowledge{Acknowledge: &command.Acknowledge{}}
		wantCode(t, apply1(t, s, c), command.Code_CODE_OK)
	}
	if n := s.session(id).ackedAbove; n != command.SinglesMax {
		t.Fatalf("%d are acknowledged above the mark", n)
	}
	// Acknowledgements above the bound were ignored, so their sequences can still be
	// used.
	wantCode(t, apply1(t, s, acquireCommand(s, id, 10, "L")), command.Code_CODE_STALE_SEQUENCE)
	wantCode(t, apply1(t, s, acquireCommand(s, id, 10+command.SinglesMax, "L")), command.Code_CODE_OK)
	checked(t, s)
}

func TestLimitSessions(t *testing.T) {
	s := New()
	s.identities["i"] = command.SessionsMax
	wantLimit(t, apply1(t, s, openCommand("a", "i")), command.Limit_LIMIT_SESSIONS)
	wantCode(t, apply1(t, s, openCommand("a", "j")), command.Code_CODE_OK)
	plain := &command.Command{Kind: &command.Command_PlainAcquire{PlainAcquire: &command.PlainAcquire{
		Owner: "o", Lock: "L", TtlNanos: command.TTLNanosMin, Identity: "i",
	}}}
	wantLimit(t, apply1(t, s, plain), command.Limit_LIMIT_PLAIN_SESSIONS)
}

func TestLimitWaiters(t *testing.T) {
	s := New()
	id := opened(t, s, "a")
	apply1(t, s, acquireCommand(s, id, 2, "L"))
	l := s.lock("L")
	l.waiters = command.WaitersMax
	s.locks.Set(l)
	wantLimit(t, apply1(t, s, acquireCommand(s, id, 3, "L")), command.Limit_LIMIT_HOLDS_AND_WAITS)
	plain := &command.Command{Kind: &command.Command_PlainAcquire{PlainAcquire: &command.PlainAcquire{
		Owner: "o", Lock: "L", TtlNanos: command.TTLNanosMin, Identity: "i", RequestId: "r",
	}}}
	wantLimit(t, apply1(t, s, plain), command.Limit_LIMIT_HOLDS_AND_WAITS)
	// The bound is for a single lock, so another lock can still be acquired.
	wantCode(t, apply1(t, s, acquireCommand(s, id, 4, "M")), command.Code_CODE_OK)
}

// TestLimitTokens verifies that new acquires are refused when few tokens are left, and
// that an acquire that waits already is still granted.
func TestLimitTokens(t *testing.T) {
	s := New()
	id := opened(t, s, "a")
	apply1(t, s, acquireCommand(s, id, 2, "L"))
	apply1(t, s, acquireCommand(s, id, 3, "L"))
	s.token = command.TokenLimit - command.TokenReserve
	wantLimit(t, apply1(t, s, acquireCommand(s, id, 4, "L")), command.Limit_LIMIT_HOLDS_AND_WAITS)
	wantLimit(t, apply1(t, s, acquireCommand(s, id, 5, "M")), command.Limit_LIMIT_HOLDS_AND_WAITS)
	wantCode(t, apply1(t, s, releaseCommand(s, id, 6, 2, 1)), command.Code_CODE_OK)
	if req := s.request(id, 3); req.state != stateHolding {
		t.Fatal("the waiting one was not granted")
	}
	jump := &command.Command{Kind: &command.Command_JumpTokens{JumpTokens: &command.JumpTokens{}}}
	wantCode(t, apply1(t, s, jump), command.Code_CODE_INVALID)
	checked(t, s)
}

func TestLimitProcesses(t *testing.T) {
	s := New()
	id := opened(t, s, "a")
	join := func(n uint64) *command.Result {
		return apply1(t, s, &command.Command{Session: id[:], Kind: &command.Command_Join{Join: &command.Join{
			SecretHash: secretOf("s"), Process: &command.Process{Id: n},
		}}})
	}
	for i := range uint64(command.ProcessesMax) {
		wantCode(t, join(i), command.Code_CODE_OK)
	}
	wantLimit(t, join(1000), command.Limit_LIMIT_PROCESSES)
	wantCode(t, join(0), command.Code_CODE_OK)
	checked(t, s)
}

// TestLimitPlainRequests reaches the bound on the requests of one owner for one lock.
// Another wait is refused. Another request for the hold is accepted, and the hold
// cannot be cancelled any more.
func TestLimitPlainRequests(t *testing.T) {
	s := New()
	acquire := func(owner string, n int) *command.Result {
		return apply1(t, s, &command.Command{Kind: &command.Command_PlainAcquire{PlainAcquire: &command.PlainAcquire{
			Owner: owner, Lock: "L", TtlNanos: command.TTLNanosMin, Identity: "i", RequestId: fmt.Sprint("r", n),
		}}})
	}
	for i := range command.PlainRequestsMax {
		wantCode(t, acquire("holds", i), command.Code_CODE_OK)
		wantCode(t, acquire("waits", i), command.Code_CODE_OK)
	}
	wantLimit(t, acquire("waits", 1000), command.Limit_LIMIT_PLAIN_WAITS)
	wantCode(t, acquire("holds", 1000), command.Code_CODE_OK)
	l := s.lock("L")
	if !s.firstHold(l).uncancellable {
		t.Fatal("the hold can be cancelled")
	}
	checked(t, s)
}

// TestPlainIDTaken verifies that a client's session and a plain session with the same
// id are never confused.
func TestPlainIDTaken(t *testing.T) {
	s := New()
	id := PlainID("o", "L")
	c := openCommand("x", "i")
	c.Session = id[:]
	wantCode(t, apply1(t, s, c), command.Code_CODE_OK)
	wantCode(t, apply1(t, s, acquireCommand(s, id, 2, "L")), command.Code_CODE_OK)
	acquire := &command.Command{Kind: &command.Command_PlainAcquire{PlainAcquire: &command.PlainAcquire{
		Owner: "o", Lock: "L", TtlNanos: command.TTLNanosMin, Identity: "i",
	}}}
	wantCode(t, apply1(t, s, acquire), command.Code_CODE_EXISTS)
	renew := &command.Command{Kind: &command.Command_PlainRenew{PlainRenew: &command.PlainRenew{
		Owner: "o", Lock: "L", Token: 1, TtlNanos: command.TTLNanosMin,
	}}}
	wantCode(t, apply1(t, s, renew), command.Code_CODE_NOT_OWNER)
	cancel := &command.Command{Kind: &command.Command_PlainCancel{PlainCancel: &command.PlainCancel{Owner: "o", Lock: "L", RequestId: "r"}}}
	wantCode(t, apply1(t, s, cancel), command.Code_CODE_NOT_WAITING)
	end := attachedTo(s, id, 0)
	end.Kind = &command.Command_End{End: &command.End{}}
	wantCode(t, apply1(t, s, end), command.Code_CODE_OK)

	// The opposite case: the id belongs to a plain session. A client cannot open or
	// resume it, or acquire and release with it.
	wantCode(t, apply1(t, s, acquire), command.Code_CODE_OK)
	wantCode(t, apply1(t, s, c), command.Code_CODE_EXISTS)
	wantCode(t, apply1(t, s, resumeCommand(id, 2)), command.Code_CODE_NO_SESSION)
	wantCode(t, apply1(t, s, acquireCommand(s, id, 3, "M")), command.Code_CODE_INVALID)
	wantCode(t, apply1(t, s, releaseCommand(s, id, 3, 1, 2)), command.Code_CODE_INVALID)
	checked(t, s)
}

func TestVoidEntries(t *testing.T) {
	many := make([]*command.Command, command.EntryCommandsMax+1)
	for i := range many {
		many[i] = openCommand(fmt.Sprint(i), "i")
	}
	good := marshal(t, 1, many[0])
	for name, data := range map[string][]byte{
		"undecodable":       {0xff, 0xff},
		"format":            {8, 2},
		"nothing":           nil,
		"too many commands": marshal(t, 1, many...),
		"too large":         append(make([]byte, command.EntryBytesMax), good...),
		"another term":      marshal(t, 2, many[0]),
	} {
		t.Run(name, func(t *testing.T) {
			s := New()
			o := s.Apply(5, 1, data)
			if !o.Void || o.Index != 5 || s.Index() != 5 || len(o.Results) != 0 || s.sessions.Len() != 0 {
				t.Fatalf("got %+v, index %d", o, s.Index())
			}
			if o := s.Apply(5, 1, good); !o.Void || s.sessions.Len() != 0 {
				t.Fatal("an index was applied twice")
			}
			checked(t, s)
		})
	}
}

// TestInvalidChangesNothing verifies that an invalid command changes nothing. Even its
// acknowledgement is ignored.
func TestInvalidChangesNothing(t *testing.T) {
	s := New()
	id := opened(t, s, "a")
	c := acquireCommand(s, id, 2, "bad\x00name")
	c.AckMark = 1
	s.startHashing()
	before := s.sum
	wantCode(t, apply1(t, s, c), command.Code_CODE_INVALID)
	if s.sum != before {
		t.Fatal("the state changed")
	}
}

func TestSessionInfo(t *testing.T) {
	y := doing(t, "open a process=4 pid=1 start=2 boot=x lease-on-exit ttl=5s", "acquire a 2 L", "acquire a 3 L")
	i, ok := y.s.Session(sessionID("a"))
	want := Process{PID: 1, StartTicks: 2, BootID: "x", ID: 4, Opener: true}
	if !ok || !i.LeaseOnExit || i.Holds != 1 || i.Waits != 1 || i.Answers != 1 || i.TTLNanos != nanos("5s") ||
		len(i.Processes) != 1 || i.Processes[0] != want || i.Identity != "uid:1000" || string(i.SecretHash[:]) != string(secretOf("a")) {
		t.Fatalf("got %+v", i)
	}
}
