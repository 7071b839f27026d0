package leader

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/agent/cluster/tenants"
	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
)

func isProposed(f *link.Down) bool { return f.GetProposed() != nil }

func TestQuotaOfMemory(t *testing.T) {
	withTenants(t, func(t *testing.T, v *voter) {
		small := tenant("shop")
		small.Quotas.Memory = 4 << 10
		shop, bank := v.connect(small, "a"), v.connect(tenant("bank"), "a")
		s := shop.open(idOf("s"))
		first := s.acquire("shop/0")
		hold := shop.ok(first).Standings[0]
		for i := 1; v.memory("shop") < small.Quotas.Memory; i++ {
			shop.ok(s.acquire(fmt.Sprint("shop/", i)))
		}
		for _, c := range []*command.Command{s.acquire("shop/more"), shop.plain("shop/more"), shop.opening(idOf("t"))} {
			if r := shop.want(command.Code_CODE_LIMIT, c); !strings.Contains(r.Detail, `quota "memory"`) || r.Limit != command.Limit_LIMIT_TENANT_MEMORY {
				t.Errorf("%v", r)
			}
		}
		bank.ok(bank.plain("bank/x"))
		shop.ok(first) // a retry
		shop.ok(s.release(hold))
		shop.ok(s.end(command.EndReason_END_REASON_CLOSED))
		shop.ok(shop.plain("shop/more"))
	})
}

// Records that are no locks count too, and so do locks that have no session.
func TestMemoryIsBounded(t *testing.T) {
	floods := map[string]func(*sidecar, *session, uint64) []*command.Command{
		"cancels": func(_ *sidecar, s *session, i uint64) []*command.Command {
			return []*command.Command{s.with(&command.Command{Kind: &command.Command_Cancel{Cancel: &command.Cancel{Target: 100 + i}}})}
		},
		"releases": func(_ *sidecar, s *session, _ uint64) []*command.Command {
			return []*command.Command{s.release(&command.Standing{Seq: 1, Token: 1})}
		},
		"acknowledgements": func(_ *sidecar, s *session, i uint64) []*command.Command {
			c := s.acknowledge()
			c.AckAbove = []uint64{100 + i}
			return []*command.Command{c}
		},
		"kept locks": func(shop *sidecar, _ *session, i uint64) []*command.Command {
			lock, c := fmt.Sprint("shop/", i), &command.Command{}
			c.SetPlainTake(shop.plain(lock).GetPlainAcquire(), &command.Terms{LeastNanos: uint64(time.Hour)})
			return []*command.Command{c, {Kind: &command.Command_PlainRelease{PlainRelease: &command.PlainRelease{Owner: "o", Lock: lock, Token: i + 2}}}}
		},
	}
	for name, flood := range floods {
		t.Run(name, func(t *testing.T) {
			withTenants(t, func(t *testing.T, v *voter) {
				small := tenant("shop")
				small.Quotas.Memory = 4 << 10
				shop := v.connect(small, "a")
				s := shop.open(idOf("s"))
				hold := shop.ok(s.acquire("shop/x")).Standings[0]
				for i := range uint64(100) {
					shop.result(shop.post(flood(shop, s, i)...))
				}
				if used := v.memory("shop"); used < small.Quotas.Memory || used > 9<<10 || v.node.StateBytes() > 4<<10 {
					t.Errorf("the tenant has %d bytes, the state %d", used, v.node.StateBytes())
				}
				s.seq = 1000
				shop.ok(s.release(hold))
			})
		})
	}
}

func TestReasonsOfRevocationsAreBounded(t *testing.T) {
	withTenants(t, func(t *testing.T, v *voter) {
		small := tenant("shop")
		small.Quotas.Memory = 4 << 10
		shop := v.connect(small, "a")
		s := shop.open(idOf("s"))
		locks := 0
		for ; v.memory("shop") < small.Quotas.Memory; locks++ {
			shop.ok(s.acquire(fmt.Sprint("shop/", locks)))
		}
		reclaim := func(i int, how command.Reclaim_How) *command.Command {
			return &command.Command{Kind: &command.Command_Reclaim{Reclaim: &command.Reclaim{
				Lock: fmt.Sprint("shop/", i), How: how, By: shop.name(), Reason: strings.Repeat("r", command.NameBytesMax)}}}
		}
		shop.ok(reclaim(0, command.Reclaim_HOW_REVOKE))
		for i := range locks {
			shop.result(shop.post(reclaim(i, command.Reclaim_HOW_REVOKE)))
		}
		if used := v.memory("shop"); used > 9<<10 {
			t.Errorf("the tenant has %d bytes", used)
		}
		shop.ok(reclaim(0, command.Reclaim_HOW_NOW))
	})
}

func TestQuotaOfRequests(t *testing.T) {
	withTenants(t, func(t *testing.T, v *voter) {
		slow := tenant("shop")
		slow.Quotas.RequestsPerSecond = 2
		a, b, bank := v.connect(slow, "a"), v.connect(slow, "b"), v.connect(tenant("bank"), "a")
		s := a.open(idOf("s"))
		first := s.acquire("shop/x")
		hold := a.ok(first).Standings[0]
		if r := b.want(command.Code_CODE_RATE_LIMITED, b.plain("shop/y")); !strings.Contains(r.Detail, `"requests-per-second" of 2`) {
			t.Errorf("%v", r)
		}
		upkeep := get("shop/x")
		upkeep.Upkeep = true
		if b.ask(get("shop/x")).Refusal != command.Code_CODE_RATE_LIMITED || b.ask(list("shop/")).Ok || !b.ask(upkeep).Ok {
			t.Error("a read is not refused, or the read for a release is")
		}
		bank.ok(bank.plain("bank/x"))
		a.ok(first) // a retry
		a.ok(s.release(hold))
		time.Sleep(time.Second)
		b.ok(b.plain("shop/y"))
	})
}

func TestQuotaOfSidecars(t *testing.T) {
	withTenants(t, func(t *testing.T, v *voter) {
		few := tenant("shop")
		few.Quotas.Sidecars = 2
		a, b := v.connect(few, "a"), v.connect(few, "b")
		if w := v.connect(few, "c").welcome; w.Refusal != linkpb.Welcome_REFUSAL_QUOTA || !strings.Contains(w.Tenant.Detail, `"sidecars", which is 2`) {
			t.Errorf("the third sidecar: %v", w)
		}
		again := func(number uint64) *linkpb.Welcome {
			return v.login(tenants.Login{Tenant: few}, &linkpb.Hello{Agent: "a", Incarnation: a.hello.Incarnation, Link: number}).welcome
		}
		if w := again(2); w.Refusal != 0 || !a.isClosed() || b.isClosed() {
			t.Errorf("a sidecar that connects again: %v", w)
		}
		accepted := 0
		for i := range uint64(100) {
			if again(3+i).Refusal == 0 {
				accepted++
			}
		}
		if accepted > 20 {
			t.Errorf("a reconnect loop got %d links at once", accepted)
		}
		if w := again(2); w.Refusal != linkpb.Welcome_REFUSAL_OLD_LINK {
			t.Errorf("a sidecar that keeps its link: %v", w)
		}
		b.Close()
		time.Sleep(time.Second)
		if w := v.connect(few, "c").welcome; w.Refusal != 0 || len(v.leader.Guard().Links("shop")) != 2 {
			t.Errorf("after another has gone: %v", w)
		}
	})
}

// What cannot be refused is read slowly, in few log entries. The tenant's other sidecars keep their locks.
func TestFloodIsPaced(t *testing.T) {
	withTenants(t, func(t *testing.T, v *voter) {
		slow := tenant("shop")
		slow.Quotas.RequestsPerSecond = 1
		noisy, quiet := v.connect(slow, "a"), v.connect(slow, "b")
		noisy.post(slices.Repeat([]*command.Command{noisy.open(idOf("s")).acknowledge()}, 4*paceMin)...)
		time.Sleep(time.Second / 2)
		index := v.node.AppliedIndex()
		time.Sleep(time.Second / 2)
		if n, entries := len(noisy.frames(isProposed)), v.node.AppliedIndex()-index; n < paceMin || n > 2*paceMin+1 || entries > 200 {
			t.Errorf("%d commands in a second, and %d entries in its second half", n, entries)
		}
		v.overspend(slow)
		start := time.Now()
		if quiet.beat(&linkpb.Beat{}); time.Since(start) > 10*time.Millisecond {
			t.Errorf("the quiet sidecar's heartbeat took %v", time.Since(start))
		}
		for range 2 * freeBeats {
			quiet.beat(&linkpb.Beat{})
		}
		if time.Since(start) < time.Second/2 {
			t.Error("heartbeats are not paced at all")
		}
	})
}

func TestTenantsLeaveRoomInTheQueue(t *testing.T) {
	for _, c := range []struct{ tenants, most int }{{1, slotsMax}, {12, allSlotsMax}} {
		withTenants(t, func(t *testing.T, v *voter) {
			var floods []func()
			for i := range c.tenants {
				s := v.connect(tenant(fmt.Sprint("t", i)), "a")
				commands := slices.Repeat([]*command.Command{s.plain(fmt.Sprint("t", i, "/x"))}, 2*slotsMax)
				floods = append(floods, func() { s.post(commands...) })
			}
			resume := v.stall()
			for _, flood := range floods {
				flood()
			}
			synctest.Wait()
			room := 0
			for v.leader.leadership.Propose(consensus.Proposal{Command: &command.Command{}, Done: func(*command.Result, error) {}}) == nil {
				room++
			}
			resume()
			if taken := v.cfg.QueueMax - room; taken > c.most+1 {
				t.Errorf("%d tenants have %d commands in the queue, want at most %d", c.tenants, taken, c.most)
			}
		})
	}
}

// fill gives a tenant a page of locks with much metadata.
func fill(s *sidecar) {
	for i := range 64 {
		c := s.plain(fmt.Sprint("shop/", i))
		c.GetPlainAcquire().Metadata = []*command.Pair{{Key: "k", Value: strings.Repeat("v", 4000)}}
		s.ok(c)
	}
}

func TestAnswersArePacedAndBounded(t *testing.T) {
	withTenants(t, func(t *testing.T, v *voter) {
		deaf, other := v.connect(tenant("shop"), "a"), v.connect(tenant("shop"), "b")
		fill(other)
		start := time.Now()
		for range 100 {
			other.ask(list("shop/"))
		}
		if took := time.Since(start); took < 4*time.Second || other.isClosed() {
			t.Errorf("25 MB of answers took %v; the link is closed: %t", took, other.isClosed())
		}
		deaf.reads.Lock()
		for range 100 {
			deaf.postQuery(list("shop/"))
		}
		time.Sleep(time.Minute)
		if !deaf.isClosed() || other.isClosed() {
			t.Errorf("closed: the sidecar that does not read %t, the other %t", deaf.isClosed(), other.isClosed())
		}
	})
}

// Many sidecars may list or watch at once. Their tenant's renewals and releases must not wait for all those answers.
func TestReadsDoNotHoldUpCommands(t *testing.T) {
	for name, read := range map[string]func(*linkpb.Position) *linkpb.Query{
		"lists":   func(*linkpb.Position) *linkpb.Query { return list("shop/") },
		"watches": watchAfter,
	} {
		withTenants(t, func(t *testing.T, v *voter) {
			slow := tenant("shop")
			slow.Quotas.RequestsPerSecond = 100
			shop, begin := v.connect(slow, "a"), &linkpb.Position{Index: v.node.AppliedIndex()}
			shop.takeLargeLocks()
			time.Sleep(time.Second)
			// If lists took no time, the first answers could overtake the later queries, which the pace would then hold back.
			v.readingTakes.Store(int64(time.Microsecond))
			asked := map[*sidecar]uint64{}
			for i := range 50 {
				s := v.connect(slow, fmt.Sprint(i))
				asked[s] = s.postQuery(read(begin))
			}
			time.Sleep(200 * time.Millisecond)
			start := time.Now()
			if shop.ok(shop.plain("shop/y")); time.Since(start) > time.Second/2 {
				t.Errorf("%s: the command took %v", name, time.Since(start))
			}
			for s, id := range asked { // they are answered in any order
				if a := s.answer(id); !a.GetOk() {
					t.Fatalf("%s: %s got %v", name, s.name(), a)
				}
			}
			// Bytes are paid for after they are sent, so it is the next read that must wait for them all.
			if !shop.ask(read(begin)).GetOk() || time.Since(start) < time.Second {
				t.Errorf("%s: after 3 MB of answers, the next has failed, or came after only %v", name, time.Since(start))
			}
		})
	}
}

// One watch at a time, so that the result does not depend on the order of goroutines.
func TestWatchesHaveTheirOwnPace(t *testing.T) {
	withTenants(t, func(t *testing.T, v *voter) {
		slow := tenant("shop")
		slow.Quotas.RequestsPerSecond = 100
		shop, begin := v.connect(slow, "a"), &linkpb.Position{Index: v.node.AppliedIndex()}
		shop.takeLargeLocks()
		time.Sleep(time.Second)
		for i := range 50 {
			if !shop.ask(watchAfter(begin)).GetOk() {
				t.Fatal("a watch has failed")
			}
			start := time.Now()
			if shop.ok(shop.plain(fmt.Sprint("shop/", i))); time.Since(start) > 10*time.Millisecond {
				t.Fatalf("after %d answers to watches, a command took %v", i+1, time.Since(start))
			}
		}
	})
}

func TestPrefixesOfAWatchCostItsPace(t *testing.T) {
	withTenants(t, func(t *testing.T, v *voter) {
		slow := tenant("shop")
		slow.Quotas.RequestsPerSecond = 100
		shop := v.connect(slow, "a")
		upTo := shop.ask(watchAfter(nil)).Changes.Position
		took := func(prefixes int) time.Duration {
			q, start := &linkpb.WatchLocks{UpTo: upTo, Prefixes: slices.Repeat([][]byte{[]byte("shop/none")}, prefixes)}, time.Now()
			for range 200 {
				if !shop.ask(&linkpb.Query{Query: &linkpb.Query_Watch{Watch: q}}).GetOk() {
					t.Fatal("a read of the history has failed")
				}
			}
			return time.Since(start)
		}
		if few, many := took(1), took(32); few > 10*time.Millisecond || many < time.Second {
			t.Errorf("200 reads took %v with one prefix, and %v with 32", few, many)
		}
	})
}

// takeLargeLocks makes the answer to a list or a watch about 64 KB long.
func (s *sidecar) takeLargeLocks() {
	for i := range 64 {
		c := s.plain(fmt.Sprint("shop/", i, strings.Repeat("x", 500)))
		c.GetPlainAcquire().Owner = strings.Repeat("o", 500)
		s.ok(c)
	}
}

func TestListsTakeTurnsAndRest(t *testing.T) {
	withTenants(t, func(t *testing.T, v *voter) {
		shop := v.connect(tenant("shop"), "a")
		v.readingTakes.Store(int64(100 * time.Millisecond))
		shop.ask(list("shop/")) // it keeps its turn while it rests
		v.readingTakes.Store(0)
		for range listsMax - 1 {
			shop.postQuery(list("shop/"))
		}
		if a := shop.ask(list("shop/")); a.Ok || len(shop.frames(func(f *link.Down) bool { return f.GetQuery() != nil })) != 2 {
			t.Errorf("one list too many: %v", a)
		}
		if !shop.answer(listsMax).Ok {
			t.Error("a list that waited has failed")
		}
		v.readingTakes.Store(int64(10 * time.Millisecond))
		for _, q := range []*linkpb.Query{list("shop/"), get("shop/x")} { // the get asks for holders and waiters
			time.Sleep(time.Second)
			start := time.Now()
			shop.ask(q)
			if shop.ask(q); time.Since(start) < listRest*10*time.Millisecond {
				t.Errorf("%v is slow, and two took %v", q, time.Since(start))
			}
		}
	})
}

func TestChangedTenantHasOneAccount(t *testing.T) {
	withTenants(t, func(t *testing.T, v *voter) {
		a, b := v.connect(tenant("shop"), "a"), v.connect(tenant("shop"), "b")
		if a.isClosed() {
			t.Fatal("an equal entry has closed a link")
		}
		narrow := tenant("shop")
		narrow.Prefixes = []string{"shop/"}
		c := v.connect(narrow, "c")
		c.want(command.Code_CODE_DENIED, c.plain("both/x"))
		if !a.isClosed() || !b.isClosed() {
			t.Error("the links with the old entry are open")
		}
	})
}

func TestTenantsExpiriesDoNotFloodTheLog(t *testing.T) {
	withTenants(t, func(t *testing.T, v *voter) {
		var log strings.Builder
		v.leader.log = slog.New(slog.NewTextHandler(&log, nil))
		for _, s := range []*sidecar{v.connect(tenant("shop"), "a"), v.host("h")} {
			for i := range 5 {
				c := s.opening(idOf(fmt.Sprint(s.name(), i)))
				c.GetOpen().TtlNanos = command.TTLNanosMin
				s.ok(c)
			}
		}
		time.Sleep(time.Second)
		synctest.Wait()
		if lines := strings.Count(log.String(), "session expired"); lines != 1+5 {
			t.Errorf("got %d lines, want one for the tenant and five for the host", lines)
		}
	})
}

// A small command can be much work for the state machine.
func TestWorkCountsAgainstThePace(t *testing.T) {
	withTenants(t, func(t *testing.T, v *voter) {
		slow := tenant("shop")
		slow.Quotas.RequestsPerSecond = paceMin / paceFactor
		shop := v.connect(slow, "a")
		s := shop.open(idOf("s"))
		var last uint64
		for range 200 {
			c := s.acquire("shop/x")
			c.SetTake(c.GetAcquire(), &command.Terms{Mode: command.Mode_MODE_SHARED})
			last = shop.post(c)
		}
		shop.result(last)
		start := time.Now()
		for range 60 {
			shop.want(command.Code_CODE_STALE_TOKEN, &command.Command{Kind: &command.Command_Revoke{Revoke: &command.Revoke{Lock: "shop/x", Token: 1 << 50, By: shop.name()}}})
		}
		if took := time.Since(start); took < 2*time.Second {
			t.Errorf("60 searches through 200 holders took %v", took)
		}
	})
}

// Subscriptions to a plain wait add nothing to the state, so the quota does not count them.
func TestSubscriptionsAreBounded(t *testing.T) {
	withTenants(t, func(t *testing.T, v *voter) {
		small := tenant("shop")
		small.Quotas.Memory = 2 << 10
		host, open := v.host("h"), 0
		host.ok(host.plain("shop/x"))
		for i := range 30 {
			s := v.connect(small, fmt.Sprint(i))
			c := s.plain("shop/x")
			c.GetPlainAcquire().Owner, c.GetPlainAcquire().RequestId = "other", "r"
			s.post(c)
			if time.Sleep(20 * time.Millisecond); !s.isClosed() {
				open++
			}
		}
		if want := int(2 * small.Quotas.Memory / fsm.RecordBytes); open != want {
			t.Errorf("%d links have subscribed, want %d", open, want)
		}
	})
}

func TestAFullClusterSendsATenantToTheOperator(t *testing.T) {
	withTenants(t, func(t *testing.T, v *voter) {
		shop := v.connect(tenant("shop"), "a")
		shop.ok(shop.plain("shop/x"))
		v.leader.LimitState(1)
		if r := shop.want(command.Code_CODE_LIMIT, shop.plain("shop/y")); !strings.HasSuffix(r.Detail, "; tell the cluster's operator") {
			t.Errorf("got %v", r)
		}
	})
}

func TestAStatusCountsAsARequestButNoScrape(t *testing.T) {
	withTenants(t, func(t *testing.T, v *voter) {
		shop, use := v.connect(tenant("shop"), "a"), &linkpb.Query_Tenant{Tenant: &linkpb.GetTenant{}}
		shop.ask(&linkpb.Query{Query: use})
		if got := shop.ask(&linkpb.Query{Query: use, Upkeep: true}).Tenant.Requests; got != 1 {
			t.Errorf("%d requests were counted, want 1", got)
		}
	})
}
