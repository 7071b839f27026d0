package httpapi

import (
	"context"
	"fmt"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/tests/helpers/browser"
)

// evil would run a script if a page took it for HTML.
const evil = `<img src=x onerror=document.title='broken'>`

// busy is an API with 10,000 locks. The last one has a strange name, and somebody waits for it.
type busy struct {
	api.UnimplementedRaftLockServer
	news chan *api.Change
}

const locksHeld = 10_000

// plainLock has a long name, and a holder whose user only List tells.
var plainLock = strings.Repeat("billing/invoices/", 8) + "eu"

func (busy) Status(context.Context, *api.StatusRequest) (*api.StatusResponse, error) {
	return &api.StatusResponse{Agent: "n2", ClusterId: "c", LeaderName: "n1", HasQuorum: true, QuorumSize: 2, Reach: api.Reason_REASON_OK, Nodes: []*api.Node{
		{Name: "n1", Role: api.Node_ROLE_VOTER, Alive: true, Zone: "east"},
		{Name: "n2", Role: api.Node_ROLE_VOTER, Alive: true, Machine: evil + strings.Repeat("m", 200)},
		{Name: "n3", Role: api.Node_ROLE_VOTER},
		{Name: "f1", Role: api.Node_ROLE_FORWARDER, Alive: true},
	}}, nil
}

func (busy) List(_ context.Context, q *api.ListRequest) (*api.ListResponse, error) {
	if !q.Contested && q.After == "orders/05554" {
		holder := taken("orders/05555", 5556, 0).Holder
		holder.Pid, holder.Command = 812, evil
		return &api.ListResponse{Locks: []*api.LockInfo{{Name: "orders/05555", Held: true, Holder: holder, HeldBy: []*api.Holder{holder}}}}, nil
	}
	if !q.Contested {
		if q.After != evil { // a search must begin at the lock whose user it lacks, not read all locks
			return &api.ListResponse{}, nil
		}
		return &api.ListResponse{Locks: []*api.LockInfo{{Name: plainLock, Held: true, Holder: &api.Holder{Owner: "dia", Token: 1, User: "uid:77@n1"}}}}, nil
	}
	return &api.ListResponse{Locks: []*api.LockInfo{{
		Name: evil, Held: true, Waiters: 2, Holders: 1, Metadata: map[string]string{"job": evil},
		HeldBy: []*api.Holder{{Owner: evil, Agent: "f1", Token: locksHeld, HeldNanos: uint64(75 * time.Second)}},
		Queue:  []*api.Waiter{{Owner: "ben", Agent: "n1", Pid: 4711, Command: "pay"}, {Owner: "cho", Agent: "n2"}},
	}}}, nil
}

func (b busy) Watch(q *api.WatchRequest, to api.RaftLock_WatchServer) error {
	if q.History {
		past := []*api.Change{taken(fmt.Sprint("up to ", q.After.Index), 2, 1), taken("oldest", 1, 1)}
		return to.Send(&api.WatchResponse{Changes: past, SinceUnixNanos: new(noon.UnixNano())})
	}
	var all []*api.Change
	for i := range uint64(locksHeld - 1) {
		all = append(all, taken(fmt.Sprintf("orders/%05d", i), i+1, 0))
	}
	strange := taken(evil, 1e15, 0) // tokens are as high after a restart of most voters
	strange.Holder.Owner = evil
	if err := to.Send(&api.WatchResponse{Changes: append(all, strange), Position: &api.Position{Index: 1}}); err != nil {
		return err
	}
	for {
		select {
		case c := <-b.news:
			if err := to.Send(&api.WatchResponse{Changes: []*api.Change{c}}); err != nil {
				return err
			}
		case <-to.Context().Done():
			return nil
		}
	}
}

func openPage(t *testing.T, of api.RaftLockServer) *browser.Page {
	t.Helper()
	c := config(&fake{})
	c.API, c.TCP, c.Latency = of, true, func() []Minute {
		return []Minute{{Count: 0}, {Count: 100, Median: 0.002, Slow: 0.3}}
	}
	server := httptest.NewServer(New(c))
	t.Cleanup(server.Close)
	return browser.Open(t, server.URL)
}

// A person looks at the page in a real browser: with the mouse, and without.
func TestPageInBrowser(t *testing.T) {
	browser.Needed(t)
	b := busy{news: make(chan *api.Change)}
	p := openPage(t, b)

	p.Sees("h1", "1 of 3 voters missing: n3.")
	p.Sees("#detail", "n1 leads. Locks work. If one more voter fails, nobody gets a lock.")
	p.Sees("#agents", "leader, east")
	p.Sees("#agents", "on "+evil)
	p.Sees("#agents li.missing", "n3\nmissing")
	p.Sees("#speed", "Half of the requests for locks are answered within 2 ms")
	p.Sees("#waits", evil+" on f1, for 1 min") // the strange owner
	p.Sees("#waits", "ben on n1, pid 4711 (pay)")
	p.Sees("#locks-title", "10,000")
	p.Sees("#locks", evil) // it is sorted before all others
	p.Picture(390, 844, false)
	p.Until(`document.documentElement.scrollWidth <= 390`)                                                                                           // despite the long name of a machine
	p.Until(`[...document.querySelectorAll("#rows .token")].some((e) => e.textContent === "…0000" && e.offsetWidth <= e.parentElement.clientWidth)`) // not cut off
	p.Picture(1280, 900, false)

	// Something changes.
	b.news <- taken("payroll", locksHeld+1, 2)
	p.Sees("#events", "payroll: uid:1000 on n1 has it")
	p.Sees("#locks-title", "10,001")
	p.Sees("#reach", "What happened before is not known.")
	p.Until(`[...document.querySelectorAll("#events span")].map((e) => e.textContent.split(":")[0]).join() === "payroll,up to 1,oldest"`)

	// A search finds waiters and users, and a narrow page shows the whole name.
	plain := taken(plainLock, 1, 3)
	plain.Holder = &api.Holder{Owner: "dia", Token: 1}
	b.news <- plain
	search := func(text string) {
		p.Read(fmt.Sprintf(`{ const e = document.getElementById("search"); e.value = %q; e.oninput(); }`, text), new(any))
	}
	search("cho")
	p.Sees("#rows", "waiting: cho on n2")
	search("orders/05555")
	p.Sees("#rows", ", pid 812 ("+evil+")")
	search("uid:77")
	p.Sees("#rows", "dia (uid:77@n1)")
	p.Picture(390, 844, false)
	p.Until(`[...document.querySelectorAll("#rows .lock, #rows .holder")].every((e) => e.scrollWidth <= e.clientWidth)`)

	// The list lacks a lock that the policy has begun to hide. A search asks for it only once.
	b.news <- &api.Change{What: api.Change_WHAT_TAKEN, Lock: "hidden", Holder: plain.Holder}
	p.Sees("#events", "hidden: dia has it")
	var asked int
	p.Read(`import("/page/locks.js").then(async ({ lookUp }) => {
		await lookUp();
		const begin = performance.now();
		await lookUp();
		return performance.getEntriesByType("resource").filter((e) => e.startTime >= begin && e.name.includes("limit=") && e.name.includes("after=")).length;
	})`, &asked)
	if asked != 0 {
		t.Errorf("a search has asked for users %d more times", asked)
	}
	search("")

	// The end of a hold names its holder, because others may still hold the lock.
	end := func(what api.Change_What) {
		b.news <- &api.Change{What: what, Lock: plainLock, Holder: plain.Holder, Reason: api.Reason_REASON_RELEASED}
	}
	end(api.Change_WHAT_FREED)
	p.Sees("#events", "eu: dia released it")
	b.news <- plain
	end(api.Change_WHAT_KEPT)
	end(api.Change_WHAT_FREED)
	p.Sees("#events", "eu: the minimum time of dia is over")

	// With the keyboard: the first Tab offers to skip to the locks, and the next ones go on from there.
	p.Press("Tab")
	p.Sees(":focus", "Skip to the locks")
	p.Press("Enter")
	p.Until(`document.activeElement.id === "locks"`)
	p.Press("End")
	p.Sees("#locks", "payroll")
	p.Until(`[document.getElementById("locks")].every((e) => e.scrollTop + e.clientHeight >= e.scrollHeight - 1)`)
	p.Read(`document.getElementById("search").focus()`, nil)
	p.Type("orders/0777")
	p.Until(`document.querySelectorAll("#rows .row").length === 10`)
	p.Sees("#rows", "orders/07779")

	// Only the rows in view are drawn, so that a list of any length is quick. Of some tries the fastest
	// one counts, because the host may be busy.
	var took float64
	p.Read(`(async () => {
		const search = document.getElementById("search");
		const times = [];
		for (let i = 0; i < 5; i++) {
			search.value = "orders/0777";
			search.oninput();
			await new Promise(requestAnimationFrame);
			search.value = "";
			const begin = performance.now();
			search.oninput();
			await new Promise(requestAnimationFrame);
			times.push(performance.now() - begin);
		}
		return Math.min(...times);
	})()`, &took)
	if took > 1000 {
		t.Errorf("drawing %d locks took %.0f ms", locksHeld, took)
	}
	var rows int
	if p.Read(`document.querySelectorAll("#rows .row").length`, &rows); rows == 0 || rows > 100 {
		t.Errorf("%d rows are drawn", rows)
	}
	var title string
	if p.Read("document.title", &title); !strings.HasPrefix(title, "1 of 3 voters missing: n3.") {
		t.Errorf("a name was taken for HTML: the title is %q", title)
	}
}

// interrupted is an API that ends its first watch before it has listed all locks. One of those that
// it has listed is free when the page asks again.
type interrupted struct {
	busy
	begun *atomic.Bool
}

func (i interrupted) Watch(_ *api.WatchRequest, to api.RaftLock_WatchServer) error {
	if i.begun.CompareAndSwap(false, true) {
		return to.Send(&api.WatchResponse{Changes: []*api.Change{taken("free now", 1, 0)}})
	}
	if err := to.Send(&api.WatchResponse{Changes: []*api.Change{taken("held", 2, 0)}, Position: &api.Position{Index: 2}}); err != nil {
		return err
	}
	<-to.Context().Done()
	return nil
}

func TestPageForgetsAnUnfinishedList(t *testing.T) {
	browser.Needed(t)
	p := openPage(t, interrupted{begun: new(atomic.Bool)})
	p.Sees("#locks", "held")
	p.Sees("#locks-title", "Locks that are held: 1")
}

// outage is an API whose first watch is ended by an outage, which lasts for two more tries.
type outage struct {
	busy
	tries *atomic.Int32
}

func (o outage) Watch(q *api.WatchRequest, to api.RaftLock_WatchServer) error {
	if q.History {
		return local(codes.Unavailable, api.Reason_REASON_NO_QUORUM, "no quorum")
	}
	switch o.tries.Add(1) {
	case 1:
		return to.Send(&api.WatchResponse{Changes: []*api.Change{taken("before", 1, 0)}, Position: &api.Position{Index: 7}})
	case 2, 3:
		return local(codes.Unavailable, api.Reason_REASON_NO_QUORUM, "no quorum")
	}
	if err := to.Send(&api.WatchResponse{Changes: []*api.Change{taken(fmt.Sprint("after ", q.GetAfter().GetIndex()), 2, 8)}}); err != nil {
		return err
	}
	<-to.Context().Done()
	return nil
}

// The browser itself connects again during an outage, and then goes on after its last event.
func TestPageGoesOnAfterAnOutage(t *testing.T) {
	browser.Needed(t)
	p := openPage(t, outage{tries: new(atomic.Int32)})
	p.Sees("#locks", "after 7")
	p.Sees("#events", "after 7")
	p.Sees("#locks-title", "Locks that are held: 2")
}

// freezing is an API that stops answering when a search begins, as if its process had been stopped.
type freezing struct {
	busy
	frozen *atomic.Bool
}

func (f freezing) Status(ctx context.Context, q *api.StatusRequest) (*api.StatusResponse, error) {
	if f.frozen.Load() {
		<-ctx.Done()
	}
	return f.busy.Status(ctx, q)
}

func (f freezing) List(ctx context.Context, q *api.ListRequest) (*api.ListResponse, error) {
	if q.Contested && q.Limit == 0 { // a search reads all queues
		f.frozen.Store(true)
		<-ctx.Done()
	}
	return f.busy.List(ctx, q)
}

// A person must not go on reading that all is well, even if the agent stops in the middle of a search.
func TestPageTellsThatTheAgentIsSilent(t *testing.T) {
	browser.Needed(t)
	f := freezing{frozen: new(atomic.Bool)}
	p := openPage(t, f)
	p.Sees("#detail", "Locks work.")
	p.Sees("#waits", "ben on n1")
	p.Read(`{
		const wait = AbortSignal.timeout.bind(AbortSignal);
		AbortSignal.timeout = (ms) => wait(ms <= 5000 ? 500 : 1e6); // only a short timeout may decide
		document.getElementById("search").value = "cho";
	}`, new(any))
	p.Sees("h1", "This agent does not answer.")
	p.Sees("#trouble", "The grey parts are from")
	p.Until(`document.title.startsWith("This agent does not answer.") && getComputedStyle(document.querySelector(".left")).opacity < 1`)
	f.frozen.Store(false)
	p.Until(`document.title.startsWith("1 of 3 voters missing") && getComputedStyle(document.querySelector(".left")).opacity === "1"`)
}

// Several can hold a lock, and one process can share it with itself.
func TestHoldsOfSharedLocks(t *testing.T) {
	browser.Needed(t)
	var got string
	openPage(t, busy{}).Read(`import("/page/holds.js").then(({ Holds }) => {
		const holds = new Holds();
		const tell = (what, session, more) => holds.apply({ what, key: "a", session, version: 7, ...more }, "now");
		const seen = () => holds.find("").map((hold) => hold.session + " " + hold.since).join(", ");
		const out = [];
		for (const session of ["ann", "ann", "ben"]) tell("taken", session, { shared: true });
		tell("current");
		tell("freed", "ann");
		holds.describe("a", { session: "ann", version: 7 }, "9:00");
		holds.describe("a", { session: "ben", version: 7 }, "10:00");
		out.push(seen());
		tell("freed", "ann");
		out.push(seen());
		tell("freed", "ben");
		for (const [session, permit] of [["ann", 0], ["ben", 1]]) {
			tell("taken", session, { permit, version: permit });
			tell("kept", session, { permit, version: permit });
		}
		tell("freed", undefined, { permit: 1, version: 1 }); // its minimum time is over
		out.push(seen());
		return out.join("; ");
	})`, &got)
	if want := "ann 9:00, ben 10:00; ben 10:00; ann now"; got != want {
		t.Errorf("%s, not %s", got, want)
	}
}
