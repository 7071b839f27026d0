package httpapi

import (
	"context"
	"fmt"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/tests/helpers/browser"
)

// evil would run a script if a page took it for HTML.
const evil = `<img src=x onerror=document.title='broken'>`

// busy is an API with 10,000 locks. The last one has a strange name, and somebody waits for it.
type busy struct {
	api.UnimplementedRaftLockServer
	*feed
}

// feed has the changes that a test makes while the page is open, and their history.
type feed struct {
	news chan *api.Change
	mu   sync.Mutex
	past []*api.Change // the oldest first
}

func newFeed(past ...*api.Change) *feed { return &feed{news: make(chan *api.Change), past: past} }

// record adds a change to the history. Each happens a second after the one before, from noon on.
func (f *feed) record(c *api.Change) *api.Change {
	f.mu.Lock()
	defer f.mu.Unlock()
	c = proto.CloneOf(c)
	c.Position = &api.Position{Index: uint64(len(f.past) + 1), Number: 1}
	past := proto.CloneOf(c)
	past.UnixNanos = noon.Add(time.Duration(c.Position.Index) * time.Second).UnixNano()
	f.past = append(f.past, past)
	return c
}

// watch sends the history, or else the locks that are held and then the news. A nil change drops the connection.
func (f *feed) watch(q *api.WatchRequest, to api.RaftLock_WatchServer, held []*api.Change) error {
	f.mu.Lock()
	past := slices.Clone(f.past)
	f.mu.Unlock()
	if q.History {
		past = past[:q.After.Index]
		slices.Reverse(past)
		return to.Send(&api.WatchResponse{Changes: past, SinceUnixNanos: new(noon.UnixNano())})
	}
	err := to.Send(&api.WatchResponse{Changes: held, Position: &api.Position{Index: uint64(len(past)), Number: 1}})
	for err == nil {
		select {
		case c := <-f.news:
			if c == nil {
				return nil
			}
			err = to.Send(&api.WatchResponse{Changes: []*api.Change{f.record(c)}})
		case <-to.Context().Done():
			return nil
		}
	}
	return err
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
		if q.People || q.After > evil { // only a search finds the user
			return &api.ListResponse{}, nil
		}
		return &api.ListResponse{Locks: []*api.LockInfo{{Name: plainLock, Held: true, Holder: &api.Holder{Owner: "dia", Token: 1, User: "uid:77@n1"},
			Metadata: map[string]string{"ticket": "OPS-7"}}}}, nil
	}
	return &api.ListResponse{Locks: []*api.LockInfo{{
		Name: evil, Held: true, Waiters: 2, Holders: 1, Metadata: map[string]string{"job": evil},
		HeldBy: []*api.Holder{{Owner: evil, Agent: "f1", Token: locksHeld, HeldNanos: uint64(75 * time.Second)}},
		Queue:  []*api.Waiter{{Owner: "ben", Agent: "n1", Pid: 4711, Command: "pay"}, {Owner: "cho", Agent: "n2"}},
	}}}, nil
}

func (b busy) Watch(q *api.WatchRequest, to api.RaftLock_WatchServer) error {
	var all []*api.Change
	for i := range uint64(locksHeld - 1) {
		all = append(all, taken(fmt.Sprintf("orders/%05d", i), i+1, 0))
	}
	strange := taken(evil, 1e15, 0) // tokens are as high after a restart of most voters
	strange.Holder.Owner = evil
	return b.watch(q, to, append(all, strange))
}

// servePage returns the address of a page.
func servePage(t *testing.T, of api.RaftLockServer) string {
	c := config(&fake{})
	c.API, c.TCP, c.Latency = of, true, func() []Minute {
		return []Minute{{Count: 0}, {Start: noon, Count: 100, Median: 0.002, Slow: 0.3}}
	}
	server := httptest.NewServer(New(c))
	t.Cleanup(server.Close)
	return server.URL
}

// A person looks at several agents' pages in one real browser.
func TestPageInBrowser(t *testing.T) {
	browser.Needed(t)
	t.Setenv("TZ", "UTC") // for the browser
	b := busy{feed: newFeed(taken("oldest", 1, 1), taken("older", 2, 2))}
	c := crowded{busy{feed: newFeed()}}
	d := dropping{busy{feed: newFeed()}, new(atomic.Bool), new(atomic.Bool)}
	o := odd{busy{feed: newFeed()}, new(atomic.Uint64)}
	f := freezing{busy{feed: newFeed()}, new(atomic.Bool)}
	visits := []struct {
		address string
		look    func(*testing.T, *browser.Page)
	}{
		{servePage(t, b), b.look}, {servePage(t, c), c.look}, {servePage(t, o) + "?search=reader", o.look},
		{servePage(t, d), d.look}, {servePage(t, f), f.look},
	}
	p := browser.Open(t, "about:blank") // after the servers, which end only when the browser has
	for _, v := range visits {
		p.Visit(v.address)
		v.look(t, p)
	}
	checkHoldsOfSharedLocks(t, p)
}

func search(p *browser.Page, text string) {
	p.Read(fmt.Sprintf(`{ const e = document.getElementById("search"); e.value = %q; e.oninput(); }`, text), new(any))
}

// look uses the page with the mouse, and without.
func (b busy) look(t *testing.T, p *browser.Page) {
	p.Sees("h1", "1 of 3 voters missing: n3.")
	p.Sees("#detail", "n1 leads. Locks work. If one more voter fails, nobody gets a lock.")
	p.Sees("#agents", "leader, east")
	p.Sees("#agents", "on "+evil)
	p.Sees("#agents li.missing", "n3\nmissing")
	p.Sees("#speed", "12:00:00, half of the requests for locks were answered within 2 ms")
	p.Sees("#waits", evil+" on f1, for 1 min") // the strange owner
	p.Sees("#waits", "pay (pid 4711) of ben on n1")
	p.Sees("#locks-title", "10,000")
	p.Sees("#locks", evil) // it is sorted before all others
	p.Resize(390, 844)
	p.Until(`document.documentElement.scrollWidth <= 390`)                                                                                                      // despite the long name of a machine
	p.Until(`[...document.querySelectorAll("#rows .token")].some((e) => e.textContent === "1000000000000000" && e.offsetWidth <= e.parentElement.clientWidth)`) // not cut off
	p.Resize(1280, 900)

	// Something changes.
	b.news <- taken("payroll", locksHeld+1, 2)
	p.Sees("#events", "payroll: uid:1000 on n1 has it")
	p.Sees("#locks-title", "10,001")
	p.Sees("#reach", "What happened before is not known.")
	p.Until(`[...document.querySelectorAll("#events span")].map((e) => e.textContent.split(":")[0]).join() === "payroll,older,oldest"`)

	// A search finds waiters and users, and a narrow page shows the whole name.
	plain := taken(plainLock, 1, 3)
	plain.Holder = &api.Holder{Owner: "dia", Token: 1}
	b.news <- plain
	search(p, "cho")
	p.Sees("#waits", "cho on n2")
	search(p, "job=<img")
	p.Sees("#waits", "Metadata: job="+evil)
	search(p, "orders/05555")
	p.Sees("#rows", evil+" (pid 812) of uid:1000 on n1")
	search(p, "ticket=ops-7")
	p.Sees("#rows .row:only-child", "ticket=OPS-7")
	search(p, "ticket=ops-8")
	p.Sees("#none", "No held lock matches. The search covers")
	search(p, "uid:77")
	p.Sees("#rows", "dia (uid:77@n1)")
	p.Resize(390, 844)
	p.Until(`[...document.querySelectorAll("#rows .lock, #rows .holder")].every((e) => e.scrollWidth <= e.clientWidth)`)

	// The list lacks a lock that the policy has begun to hide. A search asks for it only once.
	b.news <- &api.Change{What: api.Change_WHAT_TAKEN, Lock: "hidden", Holder: plain.Holder}
	p.Sees("#events", "hidden: dia has it")
	var asked int
	p.Read(`import("/page/locks.js").then(async ({ lookUp }) => {
		await lookUp();
		const begin = performance.now();
		await lookUp();
		return performance.getEntriesByType("resource").filter((e) => e.startTime >= begin && e.name.includes("limit=") && !e.name.includes("people=")).length;
	})`, &asked)
	if asked != 0 {
		t.Errorf("a search has asked for users %d more times", asked)
	}

	// After a new connection the search has to read the users again. Until then, it does not deny a match.
	var none string
	p.Read(`Promise.all([import("/page/holds.js"), import("/page/locks.js")]).then(([{ holds }, { drawLocks }]) => {
		const { lastId } = holds;
		const locks = new Map(holds.locks);
		for (const what of ["missed", "current"]) holds.apply({ what }, lastId);
		drawLocks();
		holds.locks = locks;
		return document.getElementById("none").textContent;
	})`, &none)
	if !strings.HasPrefix(none, "Looking for users") {
		t.Errorf("after a new connection, the search says %q", none)
	}
	search(p, "")

	// The end of a hold names its holder, because others may still hold the lock.
	end := func(what api.Change_What) {
		b.news <- &api.Change{What: what, Lock: plainLock, Holder: plain.Holder, Reason: api.Reason_REASON_RELEASED}
	}
	end(api.Change_WHAT_FREED)
	p.Sees("#events", "eu: dia released it")
	b.news <- plain
	end(api.Change_WHAT_KEPT)
	plain = &api.Change{Holder: &api.Holder{Owner: "dia", Token: 1, Process: api.Process_PROCESS_GONE}}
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

// crowded is an API with 13 contested locks. Seven readers share the first one, and the second has more
// holders than a list names. The last one is revoked.
type crowded struct{ busy }

func (crowded) locks(people int) (all []*api.LockInfo) {
	for i := range 13 {
		l := &api.LockInfo{Name: fmt.Sprintf("job/%02d", i+1), Held: true, Holders: 1, Waiters: 1, Revoked: i == 12}
		if i < 2 {
			l.Mode, l.Holders = api.Mode_MODE_SHARED, uint64(7+5*i)
		}
		for k := range min(int(l.Holders), people) {
			l.HeldBy = append(l.HeldBy, &api.Holder{Owner: "ann", Agent: "n1", Session: []byte{byte(k)}, Token: uint64(i + 1), Pid: int32(100*i + k + 1)})
		}
		l.Holder, l.Queue = l.HeldBy[0], []*api.Waiter{{Owner: fmt.Sprint("writer ", i+1)}}
		all = append(all, l)
	}
	return all
}

func (c crowded) List(_ context.Context, q *api.ListRequest) (*api.ListResponse, error) {
	out := &api.ListResponse{Locks: slices.DeleteFunc(c.locks(10), func(l *api.LockInfo) bool { return l.Name <= q.After })}
	if q.Limit > 0 && len(out.Locks) > int(q.Limit) {
		out.Locks, out.Next = out.Locks[:q.Limit], out.Locks[q.Limit-1].Name
	}
	return out, nil
}

func (c crowded) Get(_ context.Context, q *api.GetRequest) (*api.GetResponse, error) {
	all := c.locks(1000)
	return &api.GetResponse{Lock: all[slices.IndexFunc(all, func(l *api.LockInfo) bool { return l.Name == q.Lock })]}, nil
}

func (c crowded) Watch(q *api.WatchRequest, to api.RaftLock_WatchServer) error {
	return c.watch(q, to, changesOf(c.locks(1000)))
}

// changesOf returns the changes with which a watch lists these locks.
func changesOf(locks []*api.LockInfo) (held []*api.Change) {
	for _, l := range locks {
		for _, h := range l.HeldBy {
			held = append(held, &api.Change{What: api.Change_WHAT_TAKEN, Lock: l.Name, Holder: h, Mode: l.Mode})
		}
	}
	return held
}

func (c crowded) look(_ *testing.T, p *browser.Page) {
	p.Sees("#waits li:nth-child(1)", "and 2 more holders")
	p.Sees("#waits li:nth-child(2)", "and 7 more holders")
	p.Sees("#waits", "And 1 more lock.")
	p.Sees("#rows", "ann on n1, pid 1\nshared, session 00")
	p.Sees("#rows", "ann on n1, pid 112\nshared, session 0b")
	p.Sees("#rows .since", "not known")
	c.record(&api.Change{What: api.Change_WHAT_TAKEN, Lock: "job/01", Holder: c.locks(2)[0].HeldBy[1], Mode: api.Mode_MODE_SHARED})
	c.news <- &api.Change{What: api.Change_WHAT_REVOKED, Lock: "job/01", Holder: c.locks(1)[0].Holder, Mode: api.Mode_MODE_SHARED}
	p.Sees("#rows .row:nth-child(1)", "revoked")
	p.Sees("#waits", "pid 1, shared, revoked")
	p.Until(`document.querySelector("#rows .row:nth-child(2) .revoked").hidden`)

	// The revocation is no longer among the last changes when the page is loaded again.
	for range pastMax {
		c.record(taken("other", 99, 0))
	}
	p.ClickOn("#waits a")
	p.Sees("#waits", "pid 7, shared")
	p.Until(`document.querySelectorAll("#waits .holder").length === 7 && document.querySelectorAll("#rows .row").length === 7`)
	p.Sees("#rows .row:nth-child(1)", "revoked") // from the lock's history
	p.Sees("#rows .row:nth-child(2) .since", "12:00:01")
	p.Sees("#waits", "pid 1, shared, revoked")

	search(p, "job/13")
	p.Sees("#waits", "writer 13")
	var address string
	p.Read("location.href", &address)
	p.Visit(address)
	p.Until(`document.getElementById("search").value === "job/13"`)
	p.Sees("#waits", "revoked\nwriter 13")
	p.Sees("#rows .row:only-child", "revoked") // from the list
}

// odd is an API with names that break an address. Each such lock has more readers than a list names. The
// lock "kept" is kept for its minimum time, and each list makes its holder a second older.
type odd struct {
	busy
	lists *atomic.Uint64
}

var oddNames = []string{" ", "#", "%2F", ".", "..", "?", "a&b=c+d;", "a/../b", "a//b", "acquire"}

func (o odd) locks(people int) (all []*api.LockInfo) {
	queue := []*api.Waiter{{Owner: "ben"}}
	for i, name := range oddNames {
		l := &api.LockInfo{Name: name, Held: true, Mode: api.Mode_MODE_SHARED, Holders: 11, Waiters: 1, Queue: queue}
		for k := range min(11, people) {
			l.HeldBy = append(l.HeldBy, &api.Holder{Owner: "ann", Session: []byte{byte(k)}, Token: uint64(100 + i), Pid: int32(k + 1), Command: "reader"})
		}
		l.Holder = l.HeldBy[0]
		all = append(all, l)
	}
	gone := &api.Holder{Owner: "cho", Token: 7, Process: api.Process_PROCESS_GONE}
	slow := &api.Holder{Owner: "dia", Token: 8, Command: "slow", Pid: 4711, HeldNanos: o.lists.Load() * uint64(time.Second), WaitsFor: "..", WaitsForOwner: "ann"}
	return append(all,
		&api.LockInfo{Name: "kept", Held: true, Holder: gone, HeldBy: []*api.Holder{gone}, KeptNanos: uint64(90 * time.Second), Waiters: 1, Queue: queue},
		&api.LockInfo{Name: "slow", Held: true, Holder: slow, HeldBy: []*api.Holder{slow}, Waiters: 1, Queue: queue})
}

func (o odd) List(_ context.Context, q *api.ListRequest) (*api.ListResponse, error) {
	if q.Contested {
		o.lists.Add(1)
	}
	return &api.ListResponse{Locks: o.locks(10)}, nil
}

func (o odd) Get(_ context.Context, q *api.GetRequest) (*api.GetResponse, error) {
	return &api.GetResponse{Lock: o.locks(1000)[slices.Index(oddNames, q.Lock)]}, nil
}

func (o odd) Watch(q *api.WatchRequest, to api.RaftLock_WatchServer) error {
	return o.watch(q, to, changesOf(o.locks(1000)))
}

// look uses the keyboard, on a phone.
func (o odd) look(t *testing.T, p *browser.Page) {
	p.Resize(390, 844)
	p.Until(fmt.Sprintf(`document.querySelectorAll("#waits .holder").length === %d && document.getElementById("trouble").hidden`, 11*len(oddNames)))
	redraw := func() { p.Read(`import("/page/waits.js").then((m) => m.askWaits())`, new(any)) }
	search(p, "")
	redraw()
	p.Sees("#waits", "cho has left, and it is kept for its minimum time, at most 2 min more")
	p.Sees("#waits", "waits for .., which reader (pid 1) of ann holds")

	// The focus and each selection outlast changes around them.
	p.Read(`document.getElementById("search").focus()`, nil)
	for range slices.Index(oddNames, "..") + 1 {
		p.Press("Tab")
	}
	p.Sees(":focus", "and 6 more holders")
	stays := func(selector, text string, change func()) {
		t.Helper()
		p.Read(fmt.Sprintf(`{
			const e = [...document.querySelectorAll(%[1]q)].find((e) => e.textContent.includes(%[2]q)).firstChild;
			const at = e.data.indexOf(%[2]q);
			getSelection().setBaseAndExtent(e, at, e, at + %[2]q.length);
		}`, selector, text), new(any))
		change()
		var got string
		if p.Read(`String(getSelection())`, &got); got != text {
			t.Errorf("%s: %q was selected, and %q is", selector, text, got)
		}
	}
	stays("#waits .holder", "4711", redraw) // the age in the same text changes
	stays("#rows .token", "101", func() {
		for i := range uint64(60) { // more than fit into the view, and sorted before it
			o.news <- taken(fmt.Sprint("!", i), 200+i, 0)
		}
		p.Sees("#locks-title", "72")
		p.Sees("#events", "!59: ")
	})
	stays("#events span", "!59", func() {
		named := taken("!named", 300, 0)
		named.Holder.Pid, named.Holder.Command = 812, "pay"
		o.news <- named
		p.Sees("#events", "!named: pay (pid 812) of uid:1000 on n1 has it")
	})
	p.Until(`document.documentElement.scrollWidth <= 390`)
	p.Press("Enter")
	p.Until(`location.search === "?search=.." && document.querySelectorAll("#waits li:first-child .holder").length === 11`)
	p.Resize(1280, 900)
}

// dropping is an API whose first watch ends before it has listed all locks. It refuses watches while it is down.
type dropping struct {
	busy
	begun, down *atomic.Bool
}

func (d dropping) Watch(q *api.WatchRequest, to api.RaftLock_WatchServer) error {
	switch {
	case q.History:
	case d.begun.CompareAndSwap(false, true):
		return to.Send(&api.WatchResponse{Changes: []*api.Change{taken("free now", 1, 0)}})
	case d.down.Load():
		return local(codes.Unavailable, api.Reason_REASON_NO_QUORUM, "no quorum")
	}
	d.mu.Lock()
	held := append([]*api.Change{taken("before", 2, 0)}, d.past...)
	d.mu.Unlock()
	return d.watch(q, to, held)
}

// A lock that is taken while the page has no connection gets the time of the history.
func (d dropping) look(_ *testing.T, p *browser.Page) {
	p.Sees("#locks", "before")
	p.Sees("#locks-title", "Locks that are held: 1")
	p.Read(`{ const wait = setTimeout; window.setTimeout = (run, ms, ...more) => wait(run, ms / 10, ...more); }`, new(any))
	d.down.Store(true)
	d.news <- nil
	d.record(taken("meanwhile", 3, 0))
	p.Sees("#trouble", "The connection for changes is interrupted.")
	d.down.Store(false)
	p.Sees("#events", "12:00:01\nmeanwhile: uid:1000 on n1 has it")
	p.Sees("#rows .row:nth-child(2) .since", "12:00:01")
	p.Sees("#rows .row:nth-child(1) .since", "not known")
	p.Until(`document.getElementById("trouble").hidden`)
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
	if q.Contested && q.People && q.Limit == 0 { // a search reads all queues
		f.frozen.Store(true)
		<-ctx.Done()
	}
	return f.busy.List(ctx, q)
}

// A person must not go on reading that all is well, even if the agent stops in the middle of a search.
func (f freezing) look(_ *testing.T, p *browser.Page) {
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
func checkHoldsOfSharedLocks(t *testing.T, p *browser.Page) {
	var got string
	p.Read(`import("/page/holds.js").then(({ Holds }) => {
		const holds = new Holds();
		const tell = (what, session, more) => holds.apply({ what, key: "a", session, version: 7, ...more });
		const seen = () => holds.find("").map((hold) => hold.session + " " + hold.since).join(", ");
		const out = [];
		for (const session of ["ann", "ann", "ben"]) tell("taken", session, { shared: true });
		tell("current");
		tell("freed", "ann");
		holds.recall({ what: "taken", key: "a", session: "ann", version: 7 }, "9:00");
		holds.recall({ what: "taken", key: "a", session: "ben", version: 7 }, "10:00");
		out.push(seen());
		tell("freed", "ann");
		out.push(seen());
		tell("freed", "ben");
		for (const [session, permit] of [["ann", 0], ["ben", 1]]) {
			tell("taken", session, { permit, version: permit });
			holds.recall({ what: "taken", key: "a", session, permit, version: permit }, "now");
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
