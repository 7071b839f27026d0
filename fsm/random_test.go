package fsm

import (
	"bytes"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// draw returns a random number below n. All random choices here are made with a draw.
// So rapid, the fuzzers and the long runs can share the code that makes commands.
type draw func(n int) int

var (
	someSessions = []string{"a", "b", "c", "d"}
	someLocks    = []string{"L", "M", "N"}
	someOwners   = []string{"x", "y", "z"}
	someRequests = []string{"r1", "r2", "r3"}
	someMinimums = []uint64{0, 1, 2, 3, command.MinimumNanosMaxFirst + 1, command.MinimumNanosMax + 1}
)

func pick[T any](d draw, from []T) T { return from[d(len(from))] }

// someCommand returns a random command, which in most cases makes sense in state s.
func someCommand(d draw, s *State) *command.Command {
	c := &command.Command{}
	session := sessionID(pick(d, someSessions))
	x, alive := s.Session(session)
	c.Session = session[:]
	c.Attachment = x.Attachment
	if d(12) == 0 {
		c.Attachment = uint64(d(6))
	}
	if d(4) == 0 {
		c.AckMark = x.Mark + uint64(d(3))
	}
	if d(4) == 0 {
		c.AckAbove = []uint64{x.Mark + uint64(d(5)), x.Mark + uint64(d(5))}
	}
	seq := x.Mark + uint64(d(7))
	kind := d(25)
	if !alive && d(2) == 0 {
		kind = 0
	}
	if kind > 2 && kind < 12 && seq == 0 {
		seq = 1
	}
	agent := &command.Agent{Name: fmt.Sprint("h", d(2)), Incarnation: 1 + uint64(d(3))}
	secret := secretOf("s")
	if d(10) == 0 {
		secret = secretOf("other")
	}
	process := func() *command.Process {
		p := &command.Process{Id: uint64(d(3))}
		if d(2) == 0 {
			p.Pid, p.StartTicks, p.BootId = int32(1+d(2)), 7, "boot"
		}
		return p
	}
	lock, token := pick(d, someLocks), tokenIn(d, s)
	switch kind {
	case 0, 1:
		c.Seq, c.Attachment = 1+uint64(d(2)), 0
		c.Kind = &command.Command_Open{Open: &command.Open{
			SecretHash: secret, Agent: agent, TtlNanos: command.TTLNanosMin + uint64(d(3)), Process: process(),
			LeaseOnExit: d(2) == 0, Identity: pick(d, someOwners),
		}}
	case 2:
		c.Seq = seq + 1
		r := &command.Resume{SecretHash: secret, Agent: agent}
		if i, ok := s.Session(ID(c.Session)); ok && len(i.Processes) > 0 && d(2) == 0 {
			r.Process = i.Processes[0].Command()
			r.Process.Id = uint64(d(4))
		}
		c.Kind = &command.Command_Resume{Resume: r}
	case 3:
		c.Seq = seq
		c.Kind = &command.Command_SetTtl{SetTtl: &command.SetTTL{TtlNanos: command.TTLNanosMin + uint64(d(3))}}
	case 4, 5, 6, 7, 8:
		c.Seq = seq
		c.Kind = &command.Command_Acquire{Acquire: &command.Acquire{
			Lock: lock, Try: d(4) == 0, Priority: int32(d(3)) - 1, Metadata: []*command.Pair{{Key: "k", Value: lock}},
		}}
	case 9, 10:
		hold, held := seq, token
		if l, ok := s.View().Get(lock); ok && len(l.Holder.Session) > 0 && d(3) > 0 {
			hold, held, c.Session = l.Seq, l.Holder.Token-uint64(d(5)/4), l.Holder.Session
			if i, _ := s.Session(ID(l.Holder.Session)); d(5) > 0 {
				c.Attachment = i.Attachment
			}
		}
		if d(2) == 0 {
			c.Seq = seq
		}
		c.Kind = &command.Command_Release{Release: &command.Release{Hold: max(1, hold), Token: held, Lost: d(3) == 0}}
	case 11:
		c.Kind = &command.Command_Cancel{Cancel: &command.Cancel{Target: seq}}
	case 12:
		r := someReconcile(d, s, x)
		c.Kind = &command.Command_Reconcile{Reconcile: r}
		if d(3) == 0 {
			c.Kind = &command.Command_ReconcilePage{ReconcilePage: somePage(d, r)}
		}
	case 13:
		switch d(5) {
		case 0:
			if d(2) == 0 {
				id := PlainID(pick(d, someOwners), lock)
				c.Session, c.Attachment = id[:], 0
			}
			c.Kind = &command.Command_End{End: &command.End{Reason: command.EndReason(1 + d(4))}}
		case 1:
			c.Kind = &command.Command_Join{Join: &command.Join{SecretHash: secret, Process: process()}}
		case 2:
			c.Kind = &command.Command_Leave{Leave: &command.Leave{Process: uint64(d(3))}}
		case 3:
			c.Kind = &command.Command_SetProgram{SetProgram: &command.SetProgram{Name: pick(d, someOwners)}}
		default:
			c.Kind = &command.Command_Acknowledge{Acknowledge: &command.Acknowledge{}}
		}
	case 14:
		r := &command.Revoke{Lock: lock, Now: d(3) == 0}
		if d(2) == 0 {
			r.Token = token
		}
		c = &command.Command{Kind: &command.Command_Revoke{Revoke: r}}
	case 15:
		c = someAdmin(d)
	case 16, 17:
		c.Seq = max(1, seq)
		c.SetTake(&command.Acquire{Lock: lock, Try: d(4) == 0, Priority: int32(d(3)) - 1}, someTerms(d))
	case 18, 24:
		hold := someHold(d, s, lock)
		if hold != nil && d(5) > 0 {
			i, _ := s.Session(hold.session)
			c.Session, c.Attachment, seq, token = hold.session[:], i.Attachment, hold.seq, hold.token
		}
		c.Kind = &command.Command_Convert{Convert: &command.Convert{Hold: max(1, seq), Token: max(1, token), Mode: command.Mode(d(3))}}
		if d(4) == 0 {
			c.Kind = &command.Command_Describe{Describe: &command.Describe{Hold: max(1, seq), Token: max(1, token), Metadata: []*command.Pair{{Key: "k", Value: "v"}}}}
		}
		if kind == 24 {
			c.Kind = &command.Command_SetMinimum{SetMinimum: &command.SetMinimum{Hold: max(1, seq), Token: max(1, token), LeastNanos: pick(d, someMinimums)}}
		}
	case 19:
		c = someReclaim(d, s, lock, token)
	default:
		c = somePlain(d, s, lock, token)
	}
	return c
}

func tokenIn(d draw, s *State) uint64 { return s.Token() - min(s.Token(), uint64(d(4))) }

func someTerms(d draw) *command.Terms {
	switch d(6) {
	case 0:
		return nil
	case 1:
		return &command.Terms{LeastNanos: pick(d, someMinimums[1:])}
	case 2, 3:
		return &command.Terms{Mode: command.Mode_MODE_PERMIT, Permits: uint32(1 + d(3)), LeastNanos: uint64(d(2))}
	}
	return &command.Terms{Mode: command.Mode_MODE_SHARED}
}

// someHold returns one of the holds of a lock, or nil if there is none.
func someHold(d draw, s *State, lock string) *request {
	var holds []*request
	for hold := range s.holds(s.lock(lock)) {
		holds = append(holds, hold)
	}
	if len(holds) == 0 {
		return nil
	}
	return pick(d, holds)
}

func someReclaim(d draw, s *State, lock string, token uint64) *command.Command {
	hold := someHold(d, s, lock)
	if hold != nil && d(4) > 0 {
		token = hold.token
	}
	if d(2) == 0 {
		var changes uint64
		if hold != nil {
			changes = hold.extras().changes
			changes -= min(changes, uint64(d(3)/2))
		}
		return command.NewElapse(&command.Elapse{Lock: lock, Token: token, Tenths: uint32(d(12))}, changes)
	}
	r := &command.Reclaim{Lock: lock, Token: token, How: command.Reclaim_How(1 + d(3)), By: pick(d, someOwners), Reason: "why"}
	if d(2) == 0 {
		r.Token = 0
		if token%2 == 0 {
			r.Until = token
		}
	}
	if hold != nil && d(3) == 0 {
		r.Holder = hold.session[:]
	}
	return &command.Command{Kind: &command.Command_Reclaim{Reclaim: r}}
}

func someReconcile(d draw, s *State, x SessionInfo) *command.Reconcile {
	r := &command.Reconcile{Next: x.Mark + uint64(d(8))}
	for seq := max(1, x.Mark-min(x.Mark, 3)); seq < r.Next; seq++ {
		req := s.request(x.ID, seq)
		switch {
		case d(3) == 0:
		case req != nil && req.state == stateHolding && d(4) > 0:
			r.Named = append(r.Named, &command.Belief{Seq: seq, Token: req.token})
		case d(6) == 0:
			r.Named = append(r.Named, &command.Belief{Seq: seq, Token: tokenIn(d, s)})
		default:
			r.Named = append(r.Named, &command.Belief{Seq: seq})
		}
	}
	return r
}

// somePage returns the part of a reconcile that begins at a random sequence.
func somePage(d draw, r *command.Reconcile) *command.ReconcilePage {
	p := &command.ReconcilePage{From: r.Next - min(r.Next, uint64(d(6))), Next: r.Next}
	for _, b := range r.Named {
		if b.Seq >= p.From {
			p.Named = append(p.Named, b)
		}
	}
	return p
}

func someAdmin(d draw) *command.Command {
	switch d(12) {
	case 0:
		return &command.Command{}
	case 1:
		if d(2) == 0 {
			return &command.Command{Kind: &command.Command_RaiseTokens{RaiseTokens: &command.RaiseTokens{To: uint64(d(1 << 10)), LeadSeconds: uint64(d(100))}}}
		}
		return &command.Command{Kind: &command.Command_JumpTokens{JumpTokens: &command.JumpTokens{UnixSeconds: uint64(d(1 << 20))}}}
	case 2:
		return &command.Command{Kind: &command.Command_SetVersion{SetVersion: &command.SetVersion{Version: uint32(d(command.VersionNewest + 1))}}}
	case 3:
		return &command.Command{Kind: &command.Command_SetVoters{SetVoters: &command.SetVoters{Voters: uint32(d(9))}}}
	}
	return &command.Command{Kind: &command.Command_Establish{Establish: &command.Establish{ClusterId: fmt.Sprint("c", d(2)), ServerId: "s"}}}
}

func somePlain(d draw, s *State, lock string, token uint64) *command.Command {
	owner, ttl := pick(d, someOwners), command.TTLNanosMin+uint64(d(3))
	if l, ok := s.View().Get(lock); ok && l.Plain && d(2) == 0 {
		owner = l.Holder.Owner
		if d(3) > 0 {
			token = l.Holder.Token
		}
	}
	switch d(8) {
	case 0:
		return &command.Command{Kind: &command.Command_PlainRenew{PlainRenew: &command.PlainRenew{Owner: owner, Lock: lock, Token: token, TtlNanos: ttl}}}
	case 1:
		if token%2 == 0 && len(lock)%2 == 0 {
			return &command.Command{Kind: &command.Command_PlainExit{PlainExit: &command.PlainRelease{Owner: owner, Lock: lock, Token: token}}}
		}
		return &command.Command{Kind: &command.Command_PlainRelease{PlainRelease: &command.PlainRelease{Owner: owner, Lock: lock, Token: token}}}
	case 2, 3:
		return &command.Command{Kind: &command.Command_PlainCancel{PlainCancel: &command.PlainCancel{Owner: owner, Lock: lock, RequestId: pick(d, someRequests)}}}
	}
	a := &command.PlainAcquire{Owner: owner, Lock: lock, TtlNanos: ttl, Priority: int32(d(2)), Identity: owner}
	if d(3) > 0 {
		a.RequestId = pick(d, someRequests)
	}
	if s.version >= command.VersionSafeDefaults && d(3) > 0 {
		id := acquireID{byte(1 + d(2))}
		take := &command.SolePlainTake{Acquire: a, AcquireId: id[:]}
		if d(3) == 0 {
			take.Terms = someTerms(d)
		}
		if d(3) == 0 {
			return &command.Command{Kind: &command.Command_PlainTry{PlainTry: take}}
		}
		return &command.Command{Kind: &command.Command_SolePlainTake{SolePlainTake: take}}
	}
	if d(3) == 0 {
		c := &command.Command{}
		c.SetPlainTake(a, someTerms(d))
		return c
	}
	return &command.Command{Kind: &command.Command_PlainAcquire{PlainAcquire: a}}
}

var million = flag.Bool("million", false, "TestReplicas: a million commands instead of a hundred thousand")

// TestReplicas verifies I6 with two replicas that apply the same log. One of them is
// restored from snapshots from time to time. Their hashes must be equal at every index,
// and their final snapshots must be equal byte for byte.
func TestReplicas(t *testing.T) {
	needs.Slow(t)
	commands := 100_000
	if *million {
		commands = 1_000_000
	}
	r := rand.New(rand.NewPCG(7, uint64(commands)))
	one, other := New(), New()
	for done, n := 0, 0; done < commands; done += n {
		n = 1 + r.IntN(8)
		cs := make([]*command.Command, n)
		for i := range cs {
			cs[i] = someCommand(r.IntN, one)
		}
		data := marshal(t, 1, cs...)
		index := one.Index() + 1 + uint64(r.IntN(2))
		a, b := one.Apply(index, 1, data), other.Apply(index, 1, data)
		sameOutcome(t, a, b)
		if one.Hash() != other.Hash() {
			t.Fatalf("index %d: hashes %x and %x after %v", index, one.Hash(), other.Hash(), cs)
		}
		if r.IntN(500) == 0 {
			other = restored(t, other)
		}
	}
	var a, b bytes.Buffer
	if err := one.View().Snapshot(&a); err != nil {
		t.Fatal(err)
	}
	if err := other.View().Snapshot(&b); err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(a.Bytes(), b.Bytes()) {
		t.Fatal("snapshots differ")
	}
	if err := one.Check(); err != nil {
		t.Fatal(err)
	}
}

func sameOutcome(t *testing.T, a, b Outcome) {
	t.Helper()
	for i := range a.Results {
		if !proto.Equal(a.Results[i], b.Results[i]) || !slices.Equal(a.Events[i], b.Events[i]) {
			t.Fatalf("index %d: %v and %v", a.Index, a.Results[i], b.Results[i])
		}
	}
}
