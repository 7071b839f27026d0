package leader

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/agent/cluster/tenants"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/internal/finding"
)

func shopWith(prefixes ...string) *tenants.Tenant {
	t := tenant("shop")
	t.Prefixes = prefixes
	return t
}

// wantProblems fails unless the guard reports one problem with each of these texts.
func (v *voter) wantProblems(texts ...string) {
	v.t.Helper()
	synctest.Wait()
	got := v.leader.Guard().Problems()
	if !slices.EqualFunc(got, texts, func(p *tenants.Problem, text string) bool { return strings.Contains(finding.Sentence(p.Finding), text) }) {
		v.t.Errorf("the problems are %v, want %q", got, texts)
	}
}

func (v *voter) waiters(lock string) uint64 {
	info, _ := v.node.StaleView().Get(lock)
	return info.Waiters
}

func (v *voter) elect() {
	v.stop()
	v.start()
}

func TestRemovalCancelsWaitsAndReportsHolds(t *testing.T) {
	withTenants(t, func(t *testing.T, v *voter) {
		shop, bank, host := v.connect(tenant("shop"), "a"), v.connect(tenant("bank"), "a"), v.host("h")
		s, b, h := shop.open(idOf("s")), bank.open(idOf("b")), host.open(idOf("h"))
		for _, lock := range []string{"both/x", "shop/x"} {
			host.ok(h.acquire(lock))
			shop.ok(s.acquire(lock))
		}
		plain, kept := shop.plain("both/x"), b.acquire("bank/kept")
		plain.GetPlainAcquire().RequestId = "r"
		kept.SetTake(kept.GetAcquire(), &command.Terms{LeastNanos: uint64(time.Hour)})
		shop.ok(plain)
		bank.ok(b.release(bank.ok(kept).Standings[0]))
		bank.ok(b.acquire("both/x"))
		held := shop.ok(s.acquire("both/held")).Standings[0]
		time.Sleep(time.Minute)
		v.wantProblems()

		v.edit(shopWith("shop/"))
		time.Sleep(time.Minute)
		if v.waiters("both/x") != 0 || v.waiters("shop/x") != 1 {
			t.Errorf("%d wait under the removed prefix, and %d under the other; want 0 and 1", v.waiters("both/x"), v.waiters("shop/x"))
		}
		const removed = `bank is not in the tenants file, but holds locks (1, such as "bank/kept")`
		v.wantProblems(removed, `shop holds locks outside its prefixes (1, such as "both/held")`)
		shop.ok(s.release(held))
		time.Sleep(2 * time.Second)
		v.wantProblems(removed)
		v.elect()
		v.wantProblems(removed)
	})
}

// The holder has been told of the grant, so a cancel would give the lock two holders.
func TestAGrantThatOvertakesTheCancelStays(t *testing.T) {
	withTenants(t, func(t *testing.T, v *voter) {
		shop, host := v.connect(tenant("shop"), "a"), v.host("h")
		h := host.open(idOf("h"))
		hold := host.ok(h.acquire("both/x")).Standings[0]
		shop.ok(shop.open(idOf("s")).acquire("both/x"))
		resume := v.stall()
		host.post(h.release(hold))
		synctest.Wait()
		v.edit(shopWith("shop/"))
		time.Sleep(2 * time.Second)
		resume()
		time.Sleep(2 * time.Second)
		v.wantProblems(`outside its prefixes (1, such as "both/x")`)
	})
}

func TestALeftoverIsNotUpgraded(t *testing.T) {
	withTenants(t, func(t *testing.T, v *voter) {
		shop := v.connect(tenant("shop"), "a")
		s := shop.open(idOf("s"))
		hold := shop.ok(s.acquire("both/x")).Standings[0]
		convert := func(mode command.Mode) *command.Command {
			return s.with(&command.Command{Kind: &command.Command_Convert{Convert: &command.Convert{Hold: hold.Seq, Token: hold.Token, Mode: mode}}})
		}
		shop = v.connect(shopWith("shop/"), "b")
		hold = shop.ok(convert(command.Mode_MODE_SHARED)).Standings[0]
		shop.want(command.Code_CODE_DENIED, convert(command.Mode_MODE_EXCLUSIVE))
	})
}

func TestNewSidecarsGetThePrefixInUse(t *testing.T) {
	withTenants(t, func(t *testing.T, v *voter) {
		sorted, incarnation := shopWith("both/", "shop/"), uint64(0)
		connect := func(login tenants.Login) *sidecar {
			incarnation++
			login.Tenant = sorted
			return v.login(login, &linkpb.Hello{Agent: "pod", Incarnation: incarnation, Link: 1})
		}
		newOneGets := func(want string) {
			t.Helper()
			s := connect(tenants.Login{})
			if got := s.welcome.Tenant.Prefixes; len(got) != 2 || got[0] != want {
				t.Errorf("a new sidecar gets %q, want %q first", got, want)
			}
			s.Close()
			time.Sleep(time.Minute)
		}
		v.connect(tenant("shop"), "reconnects").Close()
		time.Sleep(time.Second)
		v.edit(sorted)
		v.wantProblems(`list "shop/" first again`)
		newOneGets("shop/")

		connect(tenants.Login{OwnPrefix: true})
		v.wantProblems()
		newOneGets("both/") // the tenant is idle

		v.elect()
		old := connect(tenants.Login{DefaultPrefix: new("shop/")})
		time.Sleep(time.Minute)
		newOneGets("shop/")
		old.ok(old.plain("shop/report"))
		old.Close()
		time.Sleep(time.Minute)
		newOneGets("shop/") // the lock outlasts its sidecar

		connect(tenants.Login{DefaultPrefix: new("both/")})
		connect(tenants.Login{DefaultPrefix: new("shop/")})
		newOneGets("both/")
		v.wantProblems(`shop/pod uses the prefix "shop/", but new ones get "both/"`)
	})
}

func TestHoldersKeepTheirPlaces(t *testing.T) {
	withTenants(t, func(t *testing.T, v *voter) {
		few := tenant("shop")
		few.Quotas.Sidecars = 2
		connect := func(pod string, want linkpb.Welcome_Refusal) *sidecar {
			t.Helper()
			s := v.connect(few, pod)
			if s.welcome.Refusal != want {
				t.Fatalf("%s got %v, want %v", pod, s.welcome, want)
			}
			return s
		}
		const accepted, refused = linkpb.Welcome_REFUSAL_UNSPECIFIED, linkpb.Welcome_REFUSAL_QUOTA
		connect("session", accepted).open(idOf("s"))
		plain := connect("plain", accepted)
		plain.ok(plain.plain("shop/x"))

		v.elect()
		connect("first", accepted) // a plain lock often outlasts its pod, and needs no particular sidecar
		if got := connect("second", refused).welcome.Tenant.Detail; !strings.Contains(got, "(1 connected, and 1 disconnected with sessions)") {
			t.Errorf("the refusal is %q", got)
		}
		connect("session", accepted)
		time.Sleep(10 * time.Minute)

		few = new(*few)
		few.Quotas.Memory++ // an edit ends all links
		connect("second", accepted)
		connect("third", refused)
		synctest.Wait()
		session := connect("session", accepted)
		time.Sleep(10 * time.Minute)
		session.Close()
		time.Sleep(4 * time.Minute)
		connect("third", refused)
		time.Sleep(2 * time.Minute)
		connect("third", accepted)
	})
}

// In a large state, a search takes seconds. One runs after each election, when all sidecars have to log in.
func TestNobodyWaitsForTheSearchForLeftovers(t *testing.T) {
	withTenants(t, func(t *testing.T, v *voter) {
		v.nextEntriesTake.Store(int64(time.Minute))
		time.Sleep(2 * time.Second)
		began := time.Now()
		v.connect(tenant("shop"), "a")
		v.wantProblems()
		if took := time.Since(began); took > 0 {
			t.Errorf("a login and a status took %v", took)
		}
	})
}
