package leader

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/fsm/command"
)

// postNamed sends a command with a program's name beside it, and returns its id.
func (s *sidecar) postNamed(c *command.Command, program string) uint64 {
	s.lastID++
	s.up <- []*link.Up{{Frame: &linkpb.Up_Propose{Propose: &linkpb.Propose{Id: s.lastID, Command: c, Program: program}}}}
	return s.lastID
}

// named is postNamed, but waits for the result.
func (s *sidecar) named(c *command.Command, program string) *command.Result {
	return s.result(s.postNamed(c, program))
}

// A name that cannot be stored costs nobody a lock.
func TestProgramIsLoggedAsTheVersionAllows(t *testing.T) {
	for _, c := range []struct {
		version    uint32
		name, want string
	}{{5, "checkout", ""}, {6, "checkout", "checkout"}, {6, "a\nb", ""}, {6, strings.Repeat("x", 65), ""}} {
		synctest.Test(t, func(t *testing.T) {
			v := newVoter(t)
			v.start()
			defer v.stop()
			v.apply(&command.Command{Kind: &command.Command_SetVersion{SetVersion: &command.SetVersion{Version: c.version}}})
			a := v.host("a")
			if r := a.named(a.open(idOf("s")).acquire("x"), c.name); !holds(r) {
				t.Fatalf("%+v: the acquire is answered %v", c, r)
			}
			if got := a.ask(get("x")).Locks[0].Command; got != c.want {
				t.Errorf("%+v: the holder is %q", c, got)
			}
		})
	}
}

func TestTenantSeesOnlyItsPrograms(t *testing.T) {
	withTenants(t, func(t *testing.T, v *voter) {
		v.apply(&command.Command{Kind: &command.Command_SetVersion{SetVersion: &command.SetVersion{Version: command.VersionProgram}}})
		shop, bank, host := v.connect(tenant("shop"), "a"), v.connect(tenant("bank"), "a"), v.host("h")
		bank.named(bank.open(idOf("holder")).acquire("both/x"), "ledger")
		bank.named(bank.open(idOf("waiter")).acquire("both/x"), "ledger")
		for reader, want := range map[*sidecar]string{bank: "ledger", host: "ledger", shop: ""} {
			asked := reader.post(reader.open(idOf(fmt.Sprintf("%p", reader))).acquire("both/x"))
			answer := reader.await(func(f *link.Down) bool { return f.GetProposed().GetId() == asked }).GetProposed()
			if answer.HeldBy == nil || answer.HolderCommand != want {
				t.Errorf("%s is answered %v, want %q", reader.hello.Agent, answer, want)
			}
			for _, q := range []*linkpb.Query{get("both/x"), list("both/")} {
				if l := reader.ask(q).Locks[0]; l.Command != want || l.HeldBy[0].Command != want || l.Queue[0].Command != want {
					t.Errorf("%s reads %v, want %q", reader.hello.Agent, l, want)
				}
			}
		}
	})
}

func TestTenantWatchesOnlyItsPrograms(t *testing.T) {
	withTenants(t, func(t *testing.T, v *voter) {
		v.apply(&command.Command{Kind: &command.Command_SetVersion{SetVersion: &command.SetVersion{Version: command.VersionProgram}}})
		shop, bank, host := v.connect(tenant("shop"), "a"), v.connect(tenant("bank"), "a"), v.host("h")
		begin := &linkpb.Position{Index: v.node.AppliedIndex()}
		for name, holder := range map[string]*sidecar{"bank": bank, "host": host} {
			opening := holder.opening(idOf(name))
			opening.GetOpen().Process = &command.Process{Id: 1, Pid: 42, StartTicks: 1, BootId: "b"}
			s := &session{id: idOf(name), attachment: holder.ok(opening).Attachment, seq: 1}
			holder.named(s.acquire("both/"+name+"/session"), "ledger")
			plain := holder.plain("both/" + name + "/plain")
			command.PlainAcquireOf(plain).Metadata = []*command.Pair{{Key: "command", Value: "ledger"}}
			holder.ok(plain)
		}
		for reader, own := range map[*sidecar]string{host: "both/", bank: "both/bank/", shop: "shop/"} {
			live := reader.ask(watchAfter(begin)).Changes
			past := reader.ask(&linkpb.Query{Query: &linkpb.Query_Watch{Watch: &linkpb.WatchLocks{UpTo: live.Position}}}).Changes
			if len(live.Changes) != 4 || len(past.Changes) != 4 {
				t.Fatalf("%s is told %v and %v", reader.hello.Agent, live, past)
			}
			for _, c := range append(live.Changes, past.Changes...) {
				want := " 0"
				switch {
				case !strings.HasPrefix(c.Lock, own):
				case strings.HasSuffix(c.Lock, "plain"):
					want = "ledger 0"
				default:
					want = "ledger 42"
				}
				if got := fmt.Sprint(c.Command, " ", c.Pid); got != want {
					t.Errorf("%s is told %v, want %q", reader.hello.Agent, c, want)
				}
			}
		}
	})
}

func TestTenantNamesOnlyItsSessions(t *testing.T) {
	withTenants(t, func(t *testing.T, v *voter) {
		v.apply(&command.Command{Kind: &command.Command_SetVersion{SetVersion: &command.SetVersion{Version: command.VersionProgram}}})
		shop, bank := v.connect(tenant("shop"), "a"), v.connect(tenant("bank"), "a")
		s := bank.open(idOf("s"))
		bank.ok(s.acquire("both/x"))
		shop.named(s.acquire("both/y"), "forged")
		if got := bank.ask(get("both/x")).Locks[0].Command; got != "" {
			t.Errorf("another tenant has named the session %q", got)
		}
	})
}

// The agent sends the name again after each refusal, and a tenant's may send it with any command.
func TestProgramIsLoggedOnce(t *testing.T) {
	withTenants(t, func(t *testing.T, v *voter) {
		v.apply(&command.Command{Kind: &command.Command_SetVersion{SetVersion: &command.SetVersion{Version: command.VersionProgram}}})
		slow := tenant("shop")
		slow.Quotas.RequestsPerSecond = 1
		shop := v.connect(slow, "a")
		s := shop.open(idOf("s"))
		var last *command.Result
		for i := range 20 {
			last = shop.named(s.acquire(fmt.Sprint("shop/", i)), "checkout")
		}
		if last.Code != command.Code_CODE_RATE_LIMITED {
			t.Errorf("the last acquire is answered %v", last)
		}
		if n := strings.Count(v.log(), "checkout"); n != 1 {
			t.Errorf("the log has the name %d times", n)
		}
	})
}

// A name does not hurry its acquire, which waits for the holder's release (decision 0011).
func TestProgramNeedsNoEntryOfItsOwn(t *testing.T) {
	withTenants(t, func(t *testing.T, v *voter) {
		v.apply(&command.Command{Kind: &command.Command_SetVersion{SetVersion: &command.SetVersion{Version: command.VersionProgram}}})
		a := v.host("a")
		holder, waiter := a.open(idOf("holder")), a.open(idOf("waiter"))
		hold := a.ok(holder.acquire("x")).Standings[0]
		before := v.node.StaleView().Index()
		a.postNamed(waiter.acquire("x"), "checkout")
		synctest.Wait()
		a.ok(holder.release(hold))
		view := v.node.StaleView()
		if l, _ := view.Get("x"); l.Command != "checkout" || view.Index() != before+1 {
			t.Errorf("the lock has gone to %q in %d entries", l.Command, view.Index()-before)
		}
	})
}

// draining lets a stalled leader empty its queue just before an acquire arrives there.
type draining struct {
	trusted
	resume func()
}

func (f draining) Reserve(p consensus.Proposal, frame *linkpb.Propose) (consensus.Proposal, func(), bool) {
	if command.AcquireOf(p.Command) != nil {
		f.resume()
		time.Sleep(10 * time.Millisecond)
	}
	return f.trusted.Reserve(p, frame)
}

// The agent stops sending the name once an acquire is applied.
func TestAcquireDoesNotPassWithoutItsProgram(t *testing.T) {
	withTenants(t, func(t *testing.T, v *voter) {
		upgrade := &command.Command{Kind: &command.Command_SetVersion{SetVersion: &command.SetVersion{Version: command.VersionProgram}}}
		v.apply(upgrade)
		a := v.host("a")
		s := a.open(idOf("s"))
		resume := sync.OnceFunc(v.stall())
		defer resume()
		for v.leader.leadership.Propose(consensus.Proposal{Command: upgrade, Done: func(*command.Result, error) {}}) == nil {
		}
		synctest.Wait()
		v.leader.mu.Lock()
		v.leader.links[a.hello.Incarnation].filter = draining{resume: resume}
		v.leader.mu.Unlock()
		asked := a.postNamed(s.acquire("x"), "checkout")
		time.Sleep(20 * time.Millisecond)
		answer := a.await(func(f *link.Down) bool { return f.GetProposed().GetId() == asked }).GetProposed()
		if answer.Outcome != linkpb.Proposed_OUTCOME_QUEUE_FULL {
			t.Errorf("the acquire is answered %v", answer)
		}
	})
}

func TestProgramLeavesTheLastPlaceToItsAcquire(t *testing.T) {
	withTenants(t, func(t *testing.T, v *voter) {
		upgrade := &command.Command{Kind: &command.Command_SetVersion{SetVersion: &command.SetVersion{Version: command.VersionProgram}}}
		v.apply(upgrade)
		a := v.host("a")
		s := a.open(idOf("s"))
		resume := v.stall()
		for range v.cfg.QueueMax - 1 {
			if err := v.leader.leadership.Propose(consensus.Proposal{Command: upgrade, Done: func(*command.Result, error) {}}); err != nil {
				t.Fatal(err)
			}
		}
		asked := a.postNamed(s.acquire("x"), "checkout")
		resume()
		answer := a.await(func(f *link.Down) bool { return f.GetProposed().GetId() == asked }).GetProposed()
		if l, _ := v.node.StaleView().Get("x"); l.Command != "checkout" {
			t.Errorf("the acquire is answered %v, and the lock has gone to %q", answer, l.Command)
		}
	})
}

// A worker that waits for many locks is still named by its process, unless a hold asks for anonymity.
func TestHolderHasItsPID(t *testing.T) {
	withTenants(t, func(t *testing.T, v *voter) {
		a, id := v.host("a"), idOf("worker")
		opening := a.opening(id)
		opening.GetOpen().Process = &command.Process{Id: 1, Pid: 812}
		worker, other := &session{id: id, attachment: a.ok(opening).Attachment, seq: 1}, a.open(idOf("other"))
		for i := range 100 {
			a.ok(other.acquire(fmt.Sprint("busy/", i)))
			a.ok(worker.acquire(fmt.Sprint("busy/", i)))
		}
		a.ok(worker.acquire("own/named"))
		hidden := worker.acquire("own/hidden")
		command.AcquireOf(hidden).Metadata = []*command.Pair{{Key: "anonymous", Value: "true"}}
		a.ok(hidden)
		for lock, want := range map[string]int32{"own/named": 812, "own/hidden": 0} {
			if l := a.ask(get(lock)).Locks[0]; l.Pid != want || l.HeldBy[0].Pid != want {
				t.Errorf("got %v, want the pid %d", l, want)
			}
		}
	})
}
