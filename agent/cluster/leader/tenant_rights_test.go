package leader

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/raftlock/raftlock/agent/cluster/tenants"
	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
)

func TestTenantUsesOnlyItsLocks(t *testing.T) {
	withTenants(t, func(t *testing.T, v *voter) {
		shop, bank := v.connect(tenant("shop"), "a"), v.connect(tenant("bank"), "a")
		token := bank.ok(bank.plain("bank/x")).Standings[0].Token
		s, by := shop.open(idOf("s")), "uid:1@shop/a"
		take, plainTake := s.acquire(""), &command.Command{}
		take.SetTake(&command.Acquire{Lock: "bank/x"}, &command.Terms{LeastNanos: command.MinimumNanosMax})
		plainTake.SetPlainTake(shop.plain("bank/y").GetPlainAcquire(), &command.Terms{Mode: command.Mode_MODE_SHARED})
		for _, c := range []*command.Command{
			s.acquire("bank/x"), s.acquire("shop"), take, shop.plain("bank/x"), plainTake,
			{Kind: &command.Command_PlainRenew{PlainRenew: &command.PlainRenew{Owner: "o", Lock: "bank/x", Token: token, TtlNanos: command.TTLNanosMax}}},
			{Kind: &command.Command_PlainRelease{PlainRelease: &command.PlainRelease{Owner: "o", Lock: "bank/x", Token: token}}},
			{Kind: &command.Command_PlainCancel{PlainCancel: &command.PlainCancel{Owner: "o", Lock: "bank/x", RequestId: "r"}}},
			{Kind: &command.Command_Revoke{Revoke: &command.Revoke{Lock: "bank/x", Now: true, By: by}}},
			{Kind: &command.Command_Reclaim{Reclaim: &command.Reclaim{Lock: "bank/x", How: command.Reclaim_HOW_NOW, By: by}}},
		} {
			if r := shop.want(command.Code_CODE_DENIED, c); !strings.Contains(r.Detail, "begin with shop/ or both/") {
				t.Errorf("%v: %v", c, r)
			}
		}
		shop.ok(s.acquire("shop/x"))
		shop.ok(s.acquire("both/x"))
		bank.want(command.Code_CODE_HELD, bank.plain("both/x"))
	})
}

func TestTenantActsOnlyUnderItsName(t *testing.T) {
	withTenants(t, func(t *testing.T, v *voter) {
		shop := v.login(tenants.Login{Tenant: tenant("shop"), Pod: "web-1"}, &linkpb.Hello{Agent: "other", Incarnation: 1, Link: 1})
		if shop.name() != "shop/web-1" {
			t.Fatalf("the sidecar is called %s", shop.name())
		}
		s := shop.open(idOf("s"))
		agent, user, plain := shop.opening(idOf("t")), shop.opening(idOf("t")), shop.plain("shop/x")
		agent.GetOpen().Agent.Name = "host"
		user.GetOpen().Identity = "uid:1@shop/web-1@bank/a"
		plain.GetPlainAcquire().Identity = "uid:1@host"
		for _, c := range []*command.Command{
			agent, user, plain,
			{Session: s.id[:], Seq: 2, Kind: &command.Command_Resume{Resume: &command.Resume{SecretHash: secretHash, Agent: &command.Agent{Name: "host", Incarnation: 1}}}},
			{Kind: &command.Command_Revoke{Revoke: &command.Revoke{Lock: "shop/x", By: "root@host"}}},
			{Kind: &command.Command_Reclaim{Reclaim: &command.Reclaim{Lock: "shop/x", How: command.Reclaim_HOW_ASK}}},
		} {
			shop.want(command.Code_CODE_DENIED, c)
		}
		for _, name := range []string{"a@bank", "a/b", "a\n"} {
			if w := v.connect(tenant("shop"), name).welcome; w.Refusal != linkpb.Welcome_REFUSAL_DENIED {
				t.Errorf("%q: %v", name, w)
			}
		}
	})
}

func TestTenantDoesNotAdminister(t *testing.T) {
	withTenants(t, func(t *testing.T, v *voter) {
		shop := v.connect(tenant("shop"), "a")
		s := shop.open(idOf("s"))
		shop.want(command.Code_CODE_DENIED, &command.Command{Kind: &command.Command_SetVoters{SetVoters: &command.SetVoters{Voters: 1}}})
		shop.want(command.Code_CODE_DENIED, s.end(command.EndReason_END_REASON_EXPIRED))
		shop.want(command.Code_CODE_DENIED, s.end(command.EndReason_END_REASON_FORCED))
		shop.ok(s.end(command.EndReason_END_REASON_CLOSED))
	})
}

func TestTenantUsesOnlyItsSessions(t *testing.T) {
	withTenants(t, func(t *testing.T, v *voter) {
		shop, bank, host := v.connect(tenant("shop"), "a"), v.connect(tenant("bank"), "a"), v.host("h")
		shop.ok(shop.plain("shop/p"))
		for _, s := range []*session{bank.open(idOf("b")), host.open(idOf("h")), {id: fsm.PlainID("o", "shop/p")}} {
			shop.want(command.Code_CODE_NO_SESSION, s.end(command.EndReason_END_REASON_CLOSED))
			shop.want(command.Code_CODE_NO_SESSION, &command.Command{Session: s.id[:], Seq: 2,
				Kind: &command.Command_Resume{Resume: &command.Resume{SecretHash: secretHash, Agent: shop.agent()}}})
			shop.want(command.Code_CODE_NO_SESSION, &command.Command{Session: s.id[:],
				Kind: &command.Command_Join{Join: &command.Join{SecretHash: secretHash, Process: &command.Process{Id: 1}}}})
			shop.want(command.Code_CODE_EXISTS, shop.opening(s.id))
		}
	})
}

// A tenant that opens a session under the id of a plain lock neither blocks that lock, nor can it end
// the lock's session with a command that was checked while the id was still its own.
func TestTenantSquatsOnAPlainID(t *testing.T) {
	withTenants(t, func(t *testing.T, v *voter) {
		shop, bank := v.connect(tenant("shop"), "a"), v.connect(tenant("bank"), "a")
		s := shop.open(fsm.PlainID("o", "bank/x"))
		shop.ok(s.acquire("shop/x"))
		resume := v.stall()
		taken := bank.post(bank.plain("bank/x"))
		synctest.Wait()
		s.attachment = 0
		ended := shop.post(s.end(command.EndReason_END_REASON_CLOSED))
		resume()
		if bank.result(taken).GetCode() != command.Code_CODE_OK || shop.result(ended).GetCode() == command.Code_CODE_OK || !v.isHeld("bank/x") || v.isHeld("shop/x") {
			t.Errorf("the acquire: %v; the end: %v", bank.result(taken), shop.result(ended))
		}
	})
}

// A command for a session, in the batch with its expiry, withdraws the expiry. A stranger's must not.
func TestTenantCannotKeepASessionFromExpiring(t *testing.T) {
	withTenants(t, func(t *testing.T, v *voter) {
		shop, bank := v.connect(tenant("shop"), "a"), v.connect(tenant("bank"), "a")
		c := bank.plain("bank/x")
		c.GetPlainAcquire().TtlNanos = command.TTLNanosMin
		bank.ok(c)
		resume := v.stall()
		shop.post(shop.opening(fsm.PlainID("o", "bank/x")))
		time.Sleep(400 * time.Millisecond)
		resume()
		time.Sleep(50 * time.Millisecond)
		if v.isHeld("bank/x") {
			t.Error("the lock has not expired")
		}
	})
}

func TestTenantReadsOnlyItsLocks(t *testing.T) {
	withTenants(t, func(t *testing.T, v *voter) {
		shop, bank := v.connect(tenant("shop"), "a"), v.connect(tenant("bank"), "a")
		bank.ok(bank.plain("bank/secret"))
		s := bank.open(idOf("b"))
		bank.ok(s.acquire("both/x"))
		bank.ok(s.acquire("bank/secret"))
		counts, long := list("shop/"), list("shop/")
		counts.Counts, long.GetList().Pattern = true, strings.Repeat("*", 2000)
		for _, q := range []*linkpb.Query{
			get("bank/secret"), list(""), list("b"), list("bank/"), counts, long,
			{Query: &linkpb.Query_Sessions{Sessions: &linkpb.ListSessions{Agent: "bank/a"}}},
		} {
			if a := shop.ask(q); a.Ok || a.Refusal == 0 || a.Detail == "" {
				t.Errorf("%.100v: %v", q, a)
			}
		}
		for _, q := range []*linkpb.Query{get("both/x"), list("both/")} {
			if a := shop.ask(q); len(a.Locks) != 1 || a.Stale || strings.Contains(a.String(), "secret") {
				t.Errorf("the other tenant sees %v", a)
			}
			if a := bank.ask(q); !strings.Contains(a.String(), "bank/secret") {
				t.Errorf("the holder's tenant sees %v", a)
			}
		}
	})
}

func TestTenantSeesWhatOnlyTheLeaderKnows(t *testing.T) {
	withTenants(t, func(t *testing.T, v *voter) {
		shop := v.connect(tenant("shop"), "a")
		shop.ok(shop.open(idOf("s")).acquire("shop/x"))
		for _, q := range []*linkpb.Query{get("shop/x"), list("shop/")} {
			if a := shop.ask(q); len(a.Locks) != 1 || a.Locks[0].GetLeaseLeftNanos() == 0 {
				t.Errorf("%v: no lease in %v", q, a)
			}
		}
	})
}

func TestTenantWatchesOnlyItsLocks(t *testing.T) {
	withTenants(t, func(t *testing.T, v *voter) {
		shop, host := v.connect(tenant("shop"), "a"), v.host("h")
		begin := &linkpb.Position{Index: v.node.AppliedIndex()}
		host.ok(host.plain("bank/past"))
		host.ok(host.plain("shop/past"))
		past := shop.ask(watchAfter(begin)).Changes
		if len(past.Changes) != 1 || past.Changes[0].Lock != "shop/past" {
			t.Fatalf("the past: %v", past)
		}
		poll := shop.postQuery(watchAfter(past.Position))
		host.ok(host.plain("bank/x"))
		if early := shop.frames(func(f *link.Down) bool { return f.GetQuery().GetId() == poll }); len(early) > 0 {
			t.Fatalf("another tenant's change answered the poll: %v", early)
		}
		// A new watcher waits until it has come to this position.
		if now := shop.ask(watchAfter(nil)).Changes; now.Position.Index != past.Position.Index || now.Applied <= now.Position.Index {
			t.Errorf("now is %v, the last change was at %v", now, past.Position)
		}
		host.ok(host.plain("both/x"))
		if next := shop.answer(poll).Changes; len(next.Changes) != 1 || next.Changes[0].Lock != "both/x" {
			t.Errorf("the next change: %v", next)
		}
	})
}

// Making the tenant's copy of the changes holds up the state machine, so a new link must not cause that.
func TestTenantsChangesOutliveItsLinks(t *testing.T) {
	withTenants(t, func(t *testing.T, v *voter) {
		first, host := v.connect(tenant("shop"), "a"), v.host("h")
		begin := first.ask(watchAfter(nil)).Changes.Position
		first.Close()
		host.ok(host.plain("shop/x"))
		v.changes.Applied(v.node.AppliedIndex()+1, time.Now(), make([]fsm.Change, 20_000)) // these push it out of all changes
		if got := v.connect(tenant("shop"), "b").ask(watchAfter(begin)).Changes; got.Missed || len(got.Changes) != 1 {
			t.Errorf("got %v", got)
		}
	})
}

func TestTenantIsNoMember(t *testing.T) {
	withTenants(t, func(t *testing.T, v *voter) {
		time.Sleep(lagMax) // a new leader misses nobody
		shop := v.login(tenants.Login{Tenant: tenant("shop")}, &linkpb.Hello{Agent: "a", Incarnation: 1, Link: 1, Server: &linkpb.HelloServer{Id: "s"}})
		v.leader.Announce(map[string]bool{"s": true}, 4)
		if a := shop.beat(&linkpb.Beat{Leaving: true, Stalled: true, Starting: true}); a.Applied != 0 || a.Behind != nil || a.Awaits != "" || a.Membership != 0 || a.Links != 1 {
			t.Errorf("the heartbeat's answer: %v", a)
		}
		server := &linkpb.RaftServer{ServerId: "s"}
		v.leader.MarkTroubles([]*linkpb.RaftServer{server}, "")
		if agents := v.leader.Agents(); len(agents) > 0 || server.Stalled || !server.Unlinked {
			t.Errorf("agents %v, server %v", agents, server)
		}
	})
}

func TestUnknownFieldsStayOutOfTheLog(t *testing.T) {
	withTenants(t, func(t *testing.T, v *voter) {
		junk := protowire.AppendBytes(protowire.AppendTag(nil, 999, protowire.BytesType), []byte("junk"))
		for _, s := range []*sidecar{v.connect(tenant("shop"), "a"), v.host("h")} {
			c := s.plain("shop/" + s.name())
			c.GetPlainAcquire().Metadata = []*command.Pair{{Key: "k"}}
			c.ProtoReflect().SetUnknown(junk)
			c.GetPlainAcquire().ProtoReflect().SetUnknown(junk)
			c.GetPlainAcquire().Metadata[0].ProtoReflect().SetUnknown(junk)
			s.ok(c)
		}
		if log := v.log(); strings.Contains(log, "junk") || !strings.Contains(log, "shop/h") {
			t.Errorf("the log: %q", log)
		}
	})
}

func TestTenantsAreAudited(t *testing.T) {
	withTenants(t, func(t *testing.T, v *voter) {
		shop, host := v.connect(tenant("shop"), "a"), v.host("h")
		host.ok(host.plain("shop/h"))
		shop.ok(shop.plain("shop/p"))
		s := shop.open(idOf("s"))
		shop.ok(s.acquire("shop/x"))
		shop.ok(s.end(command.EndReason_END_REASON_EXITED))
		for range 100 {
			shop.want(command.Code_CODE_DENIED, shop.plain("bank/x"))
		}
		var got []string
		for _, e := range v.audited {
			got = append(got, fmt.Sprint(e.What, " ", e.Agent, " ", e.Lock, " ", e.Token))
		}
		want := []string{"connect shop/a  0", "grant shop/a shop/p 2", "grant shop/a shop/x 3", "release shop/a shop/x 3", "refuse shop/a bank/x 0"}
		if !slices.Equal(slices.Compact(slices.Clone(got)), want) || len(got) > 30 {
			t.Errorf("audited %q", got)
		}
		if use := shop.ask(&linkpb.Query{Query: &linkpb.Query_Tenant{Tenant: &linkpb.GetTenant{}}}).Tenant; use.Refusals["denied"] != 100 || use.Sidecars != 1 || use.MemoryBytes == 0 {
			t.Errorf("use: %v", use)
		}
	})
}
