package plain

import (
	"context"
	"errors"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/fsm/command"
)

// asker is one caller of a plain acquire.
type asker struct {
	leave context.CancelFunc
	reply Reply
	err   error
	done  chan struct{}
}

func (s *cluster) plainly(request string) *asker {
	return s.plainlyFor(context.Background(), 9*time.Second, request)
}

func (s *cluster) plainlyFor(ctx context.Context, ttl time.Duration, request string) *asker {
	ctx, cancel := context.WithCancel(ctx)
	a := &asker{leave: cancel, done: make(chan struct{})}
	go func() {
		defer close(a.done)
		a.reply, a.err = s.c.Acquire(ctx, &command.PlainAcquire{
			Owner: "o", Lock: "x", TtlNanos: uint64(ttl), RequestId: request, Identity: "uid:1",
		}, nil, 0)
	}()
	return a
}

// inForce returns the answer r with the TTL that p asked for.
func inForce(p *linkpb.Propose, r *command.Result) *command.Result {
	r = proto.CloneOf(r)
	r.TtlNanos = p.Command.GetPlainAcquire().TtlNanos
	return r
}

var (
	plainWaits = &command.Result{Standings: []*command.Standing{{State: command.Standing_STATE_WAITING}}}
	plainHeld  = &command.Result{
		TtlNanos: uint64(9 * time.Second), Standings: []*command.Standing{{State: command.Standing_STATE_HELD, Token: 5}},
	}
)

func init() {
	plainWaits.Code, plainHeld.Code = command.Code_CODE_OK, command.Code_CODE_OK
}

// cancels counts the cancels among the proposals.
func cancels(all []*linkpb.Propose) (n int) {
	for _, p := range all {
		if p.Command.GetPlainCancel() != nil {
			n++
		}
	}
	return n
}

// over returns the error of a wait that was given up.
func (a *asker) over(t *testing.T) *WaitOver {
	t.Helper()
	<-a.done
	var over *WaitOver
	if !errors.As(a.err, &over) {
		t.Fatalf("%v is no WaitOver", a.err)
	}
	return over
}

func TestPlainIsReckonedFromItsFirstSending(t *testing.T) {
	withCluster(t, func(t *testing.T, s *cluster) {
		s.c.LinkDown()
		a := s.plainly("")
		synctest.Wait()
		s.pass(time.Second) // the agent waits for a leader, and has sent nothing yet
		s.relink()
		first := s.now()
		s.proposal()
		s.pass(time.Second)
		s.relink()
		p := s.proposal()
		s.pass(time.Second)
		s.applied(p, plainHeld)
		<-a.done
		if a.err != nil || a.reply.Sent != first || !a.reply.Repeated {
			t.Errorf("%v, sent at %v, not %v; repeated: %v", a.err, a.reply.Sent, first, a.reply.Repeated)
		}
	})
}

// A wait asks again when it has changed. The holder deadline counts from the request that was
// granted.
func TestPlainWaitIsGranted(t *testing.T) {
	withCluster(t, func(t *testing.T, s *cluster) {
		a := s.plainly("r")
		s.applied(s.proposal(), plainWaits)
		s.pass(time.Second)
		s.changed("x")
		sent := s.now()
		p := s.proposal()
		s.pass(time.Second)
		s.applied(p, plainHeld)
		<-a.done
		if a.err != nil || a.reply.Sent != sent || a.reply.Repeated {
			t.Errorf("%v, sent at %v, not %v; repeated: %v", a.err, a.reply.Sent, sent, a.reply.Repeated)
		}
	})
}

// The first answer takes longer than the wait and its short lease. The free lock is granted all the same.
func TestPlainShortWaitForASlowCluster(t *testing.T) {
	withCluster(t, func(t *testing.T, s *cluster) {
		const ttl = uint64(time.Minute)
		told := make(chan Reply, 1)
		go func() {
			r, _ := s.c.Acquire(context.Background(), &command.PlainAcquire{
				Owner: "o", Lock: "x", TtlNanos: ttl, RequestId: "r", Identity: "uid:1",
			}, nil, time.Millisecond)
			told <- r
		}()
		for range 2 {
			p := s.proposal()
			time.Sleep(2 * time.Second)
			s.pass(2 * time.Second)
			s.applied(p, inForce(p, plainHeld))
		}
		if r := <-told; r.GetTtlNanos() != ttl {
			t.Errorf("told %v", r)
		}
	})
}

// A wait names its minimum time only when the lock was granted. If its agent dies before that, the
// lock does not stay taken for nobody.
func TestPlainWaitNamesItsLeastTimeLast(t *testing.T) {
	withCluster(t, func(t *testing.T, s *cluster) {
		const least = uint64(time.Minute)
		told := make(chan error, 1)
		go func() {
			_, err := s.c.Acquire(context.Background(), &command.PlainAcquire{
				Owner: "o", Lock: "x", TtlNanos: uint64(9 * time.Second), RequestId: "r", Identity: "uid:1",
			}, &command.Terms{LeastNanos: least}, 0)
			told <- err
		}()
		for _, want := range []uint64{0, least} {
			if len(told) > 0 {
				t.Error("the caller is told too soon")
			}
			p := s.proposal()
			if got := p.Command.GetPlainTake().GetTerms().GetLeastNanos(); got != want {
				t.Errorf("the request names a time of %d, want %d", got, want)
			}
			s.applied(p, plainHeld)
		}
		if err := <-told; err != nil {
			t.Error(err)
		}
	})
}

// A wait has a lease that ends soon after the wait. The caller is told that it holds the
// lock only when the log has the lease that the caller asked for, however many attempts
// that takes.
func TestPlainWaitHasAShortLease(t *testing.T) {
	const ttl = time.Hour
	withCluster(t, func(t *testing.T, s *cluster) {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		a := s.plainlyFor(ctx, ttl, "r")
		p := s.proposal()
		if got := time.Duration(p.Command.GetPlainAcquire().TtlNanos); got != 6*time.Second {
			t.Errorf("a wait of 5 s has a lease of %v", got)
		}
		s.applied(p, inForce(p, plainWaits))
		s.pass(4 * time.Second)
		if all := s.proposals(); len(all) != 0 {
			t.Errorf("its lease outlasts it, and it is renewed: %v", all)
		}
		s.changed("x")
		p = s.proposal()
		s.applied(p, inForce(p, plainHeld))
		p = s.proposal()
		if got := time.Duration(p.Command.GetPlainAcquire().TtlNanos); got != ttl {
			t.Fatalf("granted, it asks for a lease of %v", got)
		}
		s.full(p)
		s.changed("x")
		select {
		case <-a.done:
			t.Fatalf("told %v, %v", a.reply, a.err)
		default:
		}
		p = s.proposal()
		s.applied(p, inForce(p, plainHeld))
		<-a.done
		if a.err != nil || time.Duration(a.reply.TtlNanos) != ttl {
			t.Errorf("told %v, %v", a.reply, a.err)
		}
	})
}

// The hold is gone when the agent asks for the long lease. That request has put a wait
// with a long lease into the log. The agent cancels it before it asks again.
func TestPlainWaitWithALongLeaseIsCancelled(t *testing.T) {
	withCluster(t, func(t *testing.T, s *cluster) {
		a := s.plainlyFor(context.Background(), time.Hour, "r")
		p := s.proposal()
		s.applied(p, inForce(p, plainHeld))
		p = s.proposal()
		s.applied(p, inForce(p, plainWaits))
		all := s.proposals()
		if len(all) != 2 || all[0].Command.GetPlainCancel().GetRequestId() != p.Command.GetPlainAcquire().RequestId {
			t.Fatalf("sent %v", all)
		}
		next := all[1].Command.GetPlainAcquire()
		if next.GetRequestId() == p.Command.GetPlainAcquire().RequestId || time.Duration(next.GetTtlNanos()) > 2*waitTTL {
			t.Errorf("then asked %v", next)
		}
		s.applied(all[0], &command.Result{Code: command.Code_CODE_OK})
		a.leave()
		a.over(t)
	})
}

// The same happens to one of two callers with the same request. The other one is told that it holds the
// lock, so the cancel must not end that hold.
func TestPlainWaitWithALongLeaseIsNotCancelledForOthers(t *testing.T) {
	withCluster(t, func(t *testing.T, s *cluster) {
		callers := []*asker{s.plainlyFor(context.Background(), time.Minute, "r"), s.plainlyFor(context.Background(), time.Minute, "r")}
		for _, p := range s.proposals() {
			s.applied(p, inForce(p, plainHeld))
		}
		long := s.proposals()
		s.down( // the hold has ended, and the owner has the lock again
			proposed(long[0], inForce(long[0], plainWaits)),
			proposed(long[1], inForce(long[1], plainHeld)),
		)
		all := s.proposals()
		if n := cancels(all); n != 0 || len(all) != 1 {
			t.Fatalf("%d cancels in %v", n, all)
		}
		s.applied(all[0], inForce(all[0], plainHeld))
		all = s.proposals()
		s.applied(all[0], inForce(all[0], plainHeld))
		for _, a := range callers {
			if <-a.done; a.err != nil {
				t.Error(a.err)
			}
		}
		if len(s.c.names) != 0 {
			t.Errorf("left: %v", s.c.names)
		}
	})
}

// If the other one was told earlier, that hold has ended. So nobody needs the wait with the long lease.
func TestPlainWaitWithALongLeaseIsCancelledAfterOthers(t *testing.T) {
	withCluster(t, func(t *testing.T, s *cluster) {
		for range 2 {
			defer s.plainlyFor(context.Background(), time.Minute, "r").leave()
		}
		for _, p := range s.proposals() {
			s.applied(p, inForce(p, plainHeld))
		}
		long := s.proposals()
		for i, r := range []*command.Result{plainHeld, plainWaits} {
			f := proposed(long[i], inForce(long[i], r))
			f.GetProposed().Applied = uint64(i) + 1
			s.down(f)
		}
		if all := s.proposals(); cancels(all) != 1 {
			t.Errorf("the lock can be granted to nobody for a minute: sent %v", all)
		}
	})
}

// However many callers wait at one agent, the renewals of their leases write only a
// limited number of entries to the log.
func TestPlainWaitsOfACrowdCostLittle(t *testing.T) {
	withCluster(t, func(t *testing.T, s *cluster) {
		all := []*asker{s.plainlyFor(context.Background(), time.Hour, "r")}
		s.proposal() // this one was sent, so its successor need not wait in the backlog
		for len(all) < callsMax {
			all = append(all, s.plainlyFor(context.Background(), time.Hour, "r"))
		}
		s.proposals()
		a := s.plainlyFor(context.Background(), time.Hour, "r") // refused: the table is full
		<-a.done
		all[0].leave()
		<-all[0].done
		all[0] = s.plainlyFor(context.Background(), time.Hour, "r")
		p := s.proposal()
		each := time.Duration(p.Command.GetPlainAcquire().TtlNanos) / renewFraction
		if rate := float64(callsMax) / each.Seconds(); rate > 500 {
			t.Errorf("%.0f entries a second", rate)
		}
		for _, a := range all {
			a.leave()
			<-a.done
		}
	})
}

func TestPlainWaitIsOver(t *testing.T) {
	for name, test := range map[string]struct {
		answer    *command.Result // nil: none
		cancelled bool
	}{
		"cancelled": {&command.Result{Code: command.Code_CODE_OK}, true},
		"was granted": {&command.Result{
			Code: command.Code_CODE_OK, Standings: []*command.Standing{{State: command.Standing_STATE_GONE, Token: 7}},
		}, true},
		// Perhaps an earlier sending of the cancel ended a hold, and its answer was lost.
		"was gone":           {&command.Result{Code: command.Code_CODE_NOT_WAITING}, false},
		"nobody knows":       {nil, false},
		"refused, as a slip": {&command.Result{Code: command.Code_CODE_INVALID}, false},
	} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, func(t *testing.T, s *cluster) {
				a := s.plainly("r")
				asked := s.proposal()
				s.applied(asked, plainWaits)
				a.leave()
				over := a.over(t)
				if !errors.Is(a.err, ErrUnknown) || !errors.Is(a.err, context.Canceled) {
					t.Errorf("given up with %v", a.err)
				}
				p := s.proposal()
				if name := p.Command.GetPlainCancel().GetRequestId(); name == "" || name != asked.Command.GetPlainAcquire().RequestId {
					t.Fatalf("asked %v, then sent %v", asked.Command, p.Command)
				}
				if test.answer != nil {
					s.applied(p, test.answer)
				}
				ctx, cancel := context.WithTimeout(context.Background(), time.Second)
				defer cancel()
				if got := over.Cancelled(ctx); got != test.cancelled {
					t.Errorf("cancelled: %v", got)
				} else if got && over.Granted() != (name == "was granted") {
					t.Errorf("granted: %v", over.Granted())
				}
			})
		})
	}
}

// The link was down for as long as a lease. The wait may have been granted in that time,
// and the grant may have ended. A caller that is only told that somebody else holds the
// lock would believe that it never had it.
func TestPlainWaitMayHaveMissedItsGrant(t *testing.T) {
	withCluster(t, func(t *testing.T, s *cluster) {
		a := s.plainly("r")
		asked := s.proposal()
		s.applied(asked, plainWaits)
		s.c.LinkDown()
		s.pass(time.Duration(asked.Command.GetPlainAcquire().TtlNanos))
		s.relink()
		a.leave()
		over := a.over(t)
		all := s.proposals() // it may ask once more before it is cancelled
		s.applied(all[len(all)-1], &command.Result{Code: command.Code_CODE_OK})
		if !over.Cancelled(context.Background()) || !over.Granted() {
			t.Error("told that it was never granted")
		}
	})
}

// If a caller leaves, this does not end the wait of another caller with the same request.
func TestPlainWaitOfTwoCallers(t *testing.T) {
	withCluster(t, func(t *testing.T, s *cluster) {
		a := s.plainly("r")
		s.applied(s.proposal(), plainWaits)
		b := s.plainly("r")
		s.applied(s.proposal(), plainWaits)
		a.leave()
		if over := a.over(t); over.Cancelled(context.Background()) {
			t.Error("told that nothing is left of it")
		}
		if n := cancels(s.proposals()); n != 0 {
			t.Fatalf("%d cancels", n)
		}
		b.leave()
		b.over(t)
		if n := cancels(s.proposals()); n != 1 {
			t.Errorf("%d cancels of the last caller", n)
		}
	})
}

// A caller asks again while the cancel of the wait is still on its way. The new caller
// takes the wait over, and the cancel is not sent over the next link.
func TestPlainWaitIsTakenUpAgain(t *testing.T) {
	withCluster(t, func(t *testing.T, s *cluster) {
		a := s.plainly("r")
		s.applied(s.proposal(), plainWaits)
		s.c.LinkDown()
		a.leave()
		over := a.over(t)
		b := s.plainly("r")
		synctest.Wait()
		s.relink()
		all := s.proposals()
		if n := cancels(all); n != 0 || len(all) != 1 {
			t.Fatalf("%d cancels in %v", n, all)
		}
		if over.Cancelled(context.Background()) {
			t.Error("told that nothing is left of it")
		}
		s.applied(all[0], plainHeld)
		<-b.done
		if b.err != nil {
			t.Error(b.err)
		}
	})
}

// When an agent stops, it cancels nothing. The wait keeps its place in the queue, and the
// caller can go on with the same request at another agent.
func TestPlainWaitOutlivesItsAgent(t *testing.T) {
	withCluster(t, func(t *testing.T, s *cluster) {
		a := s.plainly("r")
		s.applied(s.proposal(), plainWaits)
		s.c.Close()
		<-a.done
		if !errors.Is(a.err, ErrUnknown) || !errors.Is(a.err, ErrClosed) {
			t.Errorf("given up with %v", a.err)
		}
		if n := cancels(s.proposals()); n != 0 {
			t.Errorf("%d cancels", n)
		}
	})
}

// Callers that wait, however many, keep nobody from releasing.
func TestReleasesHaveTheirOwnBound(t *testing.T) {
	withCluster(t, func(t *testing.T, s *cluster) {
		ctx, cancel := context.WithCancel(context.Background())
		defer cancel()
		var all []*asker
		for range callsMax {
			all = append(all, s.plainly("r"))
		}
		synctest.Wait()
		if _, err := s.c.Acquire(ctx, &command.PlainAcquire{Owner: "p", Lock: "x", TtlNanos: 1e9, Identity: "i"}, nil, 0); !errors.Is(err, ErrTooMany) {
			t.Fatalf("one too many: %v", err)
		}
		s.proposals()
		released := make(chan error, 1)
		go func() {
			_, err := s.c.Propose(ctx, &command.Command{Kind: &command.Command_PlainRelease{PlainRelease: &command.PlainRelease{
				Owner: "p", Lock: "y", Token: 3,
			}}})
			released <- err
		}()
		s.applied(s.proposal(), &command.Result{Code: command.Code_CODE_OK})
		if err := <-released; err != nil {
			t.Error(err)
		}
		over, end := context.WithCancel(ctx)
		end()
		if _, err := s.c.Query(over, &linkpb.Query{}); !errors.Is(err, ErrTooMany) {
			t.Errorf("a read: %v", err)
		}
		if _, err := s.c.Query(over, &linkpb.Query{Upkeep: true}); errors.Is(err, ErrTooMany) {
			t.Errorf("the read of a release without a version: %v", err)
		}
		for _, a := range all {
			a.leave()
			<-a.done
		}
	})
}

// There are two callers with the same request. One was told that it holds the lock. When
// the other one leaves, this does not end the hold.
func TestPlainHoldThatWasToldOutlivesOtherCallers(t *testing.T) {
	withCluster(t, func(t *testing.T, s *cluster) {
		a := s.plainly("r")
		s.applied(s.proposal(), plainWaits)
		b := s.plainly("r")
		s.applied(s.proposal(), plainWaits)
		s.changed("x")
		s.applied(s.proposals()[0], plainHeld)
		synctest.Wait()
		told, left := a, b
		select {
		case <-a.done:
		default:
			told, left = b, a
		}
		<-told.done
		left.leave()
		left.over(t)
		if n := cancels(s.proposals()); n != 0 || told.err != nil {
			t.Errorf("%d cancels of a hold that was told (%v)", n, told.err)
		}
	})
}

// One caller was told that it holds the lock. Another caller with the same request still
// waits, and from now on asks under a new name. When it leaves, its own wait is
// cancelled, and the hold is not.
func TestPlainWaitBesideAHoldThatWasTold(t *testing.T) {
	withCluster(t, func(t *testing.T, s *cluster) {
		a := s.plainly("r")
		first := s.proposal()
		s.applied(first, plainWaits)
		b := s.plainly("r")
		if p := s.proposal(); p.Command.GetPlainAcquire().RequestId != first.Command.GetPlainAcquire().RequestId {
			t.Errorf("asked %v beside %v", p, first)
		} else {
			s.applied(p, plainHeld)
		}
		<-b.done
		s.changed("x") // it was released meanwhile
		s.applied(s.proposal(), plainWaits)
		s.changed("x")
		anew := s.proposal()
		s.applied(anew, plainWaits)
		name := anew.Command.GetPlainAcquire().RequestId
		if name == first.Command.GetPlainAcquire().RequestId {
			t.Fatalf("asked by the name of a hold that was told: %v", anew)
		}
		a.leave()
		a.over(t)
		if p := s.proposal(); p.Command.GetPlainCancel().GetRequestId() != name {
			t.Errorf("sent %v", p)
		}
	})
}

// If too little of the TTL is left when a hold is answered, the caller is not told yet.
// The agent asks again. If the caller leaves meanwhile, the hold is cancelled.
func TestPlainHoldAnsweredLateIsNotTold(t *testing.T) {
	withCluster(t, func(t *testing.T, s *cluster) {
		a := s.plainly("r")
		p := s.proposal()
		s.pass(8 * time.Second)
		s.applied(p, plainHeld)
		if p := s.proposal(); p.Command.GetPlainAcquire() == nil {
			t.Fatalf("sent %v", p)
		}
		a.leave()
		a.over(t)
		if n := cancels(s.proposals()); n != 1 {
			t.Errorf("%d cancels", n)
		}
	})
}

// A request is repeated as soon as its former caller is gone. Either the cancel for the
// former caller is sent before the new request, or it is not sent at all. It never comes
// later, on any link.
func TestPlainCancelIsNeverLate(t *testing.T) {
	for range 50 {
		withCluster(t, func(t *testing.T, s *cluster) {
			a := s.plainly("r")
			s.applied(s.proposal(), plainWaits)
			a.leave()
			<-a.done
			b := s.plainly("r") // either may run first
			all := s.proposals()
			s.relink()
			for i, p := range append(all, s.proposals()...) {
				if p.Command.GetPlainCancel() != nil && i > 0 {
					t.Fatalf("cancelled after it was asked for again: %v", all)
				}
			}
			b.leave()
			b.over(t)
		})
	}
}

// A request that was never sent leaves nothing behind, whatever its TTL. So an outage
// does not fill the agent's table with cancels.
func TestUnsentPlainWaitsLeaveNoCancels(t *testing.T) {
	withCluster(t, func(t *testing.T, s *cluster) {
		s.c.LinkDown()
		for range callsMax {
			a := s.plainly("r")
			a.leave()
			<-a.done
			if !errors.Is(a.err, ErrNotSent) || errors.Is(a.err, ErrUnknown) {
				t.Fatalf("given up with %v", a.err)
			}
		}
		s.relink()
		if all := s.proposals(); len(all) != 0 || s.c.load() != 0 || len(s.c.names) != 0 {
			t.Errorf("sent %v, with %d calls and %d names left", all, s.c.load(), len(s.c.names))
		}
	})
}

// Cancels have a limit of their own, so they keep nobody from asking.
func TestPlainCancelsHaveTheirOwnBound(t *testing.T) {
	withCluster(t, func(t *testing.T, s *cluster) {
		for i := range cancelsMax + 1 {
			a := s.plainly(strconv.Itoa(i))
			s.applied(s.proposal(), plainWaits)
			a.leave()
			a.over(t)
			s.proposals() // its cancel is never answered
		}
		if s.c.cancelling != cancelsMax || s.c.load() != 0 {
			t.Fatalf("%d cancels and %d calls", s.c.cancelling, s.c.load())
		}
		a := s.plainly("r")
		s.applied(s.proposal(), plainHeld)
		<-a.done
		if a.err != nil {
			t.Error(a.err)
		}
	})
}

// A caller asks again, and so takes over the wait that was to be cancelled for the first
// caller. If the new request is refused, the wait is cancelled after all, and the outcome
// is unknown.
func TestRefusedRepetitionStillCancelsTheWait(t *testing.T) {
	withCluster(t, func(t *testing.T, s *cluster) {
		a := s.plainly("r")
		s.applied(s.proposal(), plainWaits)
		s.c.LinkDown()
		a.leave()
		a.over(t)
		b := s.plainly("r")
		synctest.Wait()
		s.relink()
		s.full(s.proposal())
		<-b.done
		if !errors.Is(b.err, ErrUnknown) || !errors.Is(b.err, ErrQueueFull) {
			t.Errorf("told %v", b.err)
		}
		if n := cancels(s.proposals()); n != 1 {
			t.Errorf("%d cancels of a wait that nobody wants", n)
		}
	})
}

// A wait asks again over every new link. If the lock was granted in between, no notice
// would tell the agent.
func TestPlainWaitAsksByANewLink(t *testing.T) {
	withCluster(t, func(t *testing.T, s *cluster) {
		a := s.plainly("r")
		s.applied(s.proposal(), plainWaits)
		synctest.Wait()
		s.c.LinkDown()
		s.relink()
		s.applied(s.proposal(), plainHeld)
		<-a.done
		if a.err != nil {
			t.Error(a.err)
		}
	})
}

func TestCancelIsRepeatedAfterAFullQueue(t *testing.T) {
	withCluster(t, func(t *testing.T, s *cluster) {
		a := s.plainly("r")
		s.applied(s.proposal(), plainWaits)
		a.leave()
		a.over(t)
		for range 3 {
			p := s.proposal()
			if p.Command.GetPlainCancel() == nil {
				t.Fatalf("proposed %v, want the cancel", p)
			}
			s.full(p)
			s.c.Retry()
		}
	})
}
