package processes

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/internal/spans"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// commitShape is the shape of the spans of one proposal. The first is made by the agent
// that sends the proposal to the leader.
const commitShape = "forward(commit(queue append replicate apply))"

// Two applications at two agents compete for a lock, while a third agent leads. Each
// application has one trace, which begins with its own span and includes the commit, the
// apply and the wait. The span of the wait has a link to the trace of the holder that was
// in the way.
func TestTrace(t *testing.T) {
	r := newReceiver(t)
	c, at := tracedCluster(t, r)
	const lock, held = "trace", 300 * time.Millisecond
	holder := at.voters[0].applicationAs(spawn{env: r.environment("holder")}).open(10 * time.Second)
	waiter := at.voters[1].applicationAs(spawn{env: r.environment("waiter")}).open(10 * time.Second)
	holder.lock(lock)
	granted := waiter.wait(lock, 1)
	waiter.must(order{Do: "idle", Patience: held})
	holder.must(order{Do: "unlock", Lock: lock})
	c.good(granted, "the waiter's lock")
	waiter.must(order{Do: "unlock", Lock: lock})

	release := "raftlock.release(serve(" + commitShape + "))"
	want := map[string]string{
		"holder": "work(raftlock.acquire(serve(" + commitShape + ")) " + release + ")",
		"waiter": "work(raftlock.acquire(serve(" + commitShape + " wait)) " + release + ")",
	}
	until(t, formTime, "every span is here", func() error {
		var errs []error
		for who, shape := range want {
			if got := shapeOf(r.root(who, "work")); got != shape {
				errs = append(errs, fmt.Errorf("the %s's trace is %s, want %s", who, got, shape))
			}
		}
		return errors.Join(errs...)
	})
	first, second := r.root("holder", "work"), r.root("waiter", "work")
	r.keep(t, first, second)
	madeBy(t, first, "holder", at.voters[0].Name, at.leader.Name)
	madeBy(t, second, "waiter", at.voters[1].Name, at.leader.Name)
	leadsTo(t, second.Named("wait"), first.Named("forward"), at.voters[0].Name)
	if took := second.Named("wait").Took(); took < held {
		t.Errorf("the wait took %v, the lock was held for %v of it", took, held)
	}
}

// The same test with an application in Python, which waits for one in Go. Both SDKs must
// make the same spans.
func TestTraceOfPython(t *testing.T) {
	needs.Long(t)
	r := newReceiver(t)
	c, at := tracedCluster(t, r)
	const lock = "trace-python"
	holder := at.voters[0].applicationAs(spawn{env: r.environment("holder")}).open(10 * time.Second)
	waiter := at.voters[1].python(10 * time.Second)
	waiter.must(order{Do: "trace"})
	holder.lock(lock)
	granted := waiter.wait(lock, 1)
	holder.must(order{Do: "unlock", Lock: lock})
	c.good(granted, "the waiter's lock")
	waiter.must(order{Do: "unlock", Lock: lock})
	r.told(t, "waiter", waiter.must(order{Do: "spans"}).Spans)
	want := "work(raftlock.acquire(serve(" + commitShape + " wait)) raftlock.release(serve(" + commitShape + ")))"
	until(t, formTime, "every span is here", func() error {
		if got := shapeOf(r.root("waiter", "work")); got != want {
			return fmt.Errorf("the waiter's trace is %s, want %s", got, want)
		}
		if r.root("holder", "work").Named("forward") == nil {
			return errors.New("nothing of the holder's trace")
		}
		return nil
	})
	first, second := r.root("holder", "work"), r.root("waiter", "work")
	r.keep(t, first, second)
	madeBy(t, second, "waiter", at.voters[1].Name, at.leader.Name)
	leadsTo(t, second.Named("wait"), first.Named("forward"), at.voters[0].Name)
}

// tracedCluster returns a cluster of three agents that send their spans to r.
func tracedCluster(t *testing.T, r *receiver) (*cluster, roles) {
	t.Helper()
	c := newCluster(t, plan{agents: 3, expect: 3})
	for _, a := range c.agents {
		a.startAs(spawn{env: r.environment("")})
	}
	c.whole(2*formTime, 3)
	at := c.roles()
	if len(at.voters) != 2 {
		t.Fatalf("%d voters beside the leader", len(at.voters))
	}
	return c, at
}

// Plain requests, sent by curl, belong to the trace that their header traceparent names.
// The span of a wait has a link to the holder's trace, as in sessions.
func TestTraceOfPlainRequests(t *testing.T) {
	needs.Long(t)
	r := newReceiver(t)
	c, at := tracedCluster(t, r)
	acquire := func(a *agent, owner, trace string) *curl {
		return a.startCurl("/locks/acquire", "--header", "traceparent: 00-"+trace+"-b7ad6b7169203331-01",
			"--data", `{"key":"plain","owner":"`+owner+`","ttl":"30s","wait":"20s"}`)
	}
	holders, waiters := strings.Repeat("a", 32), strings.Repeat("b", 32)
	first := acquire(at.voters[0], "one", holders).answer(t).is(t, 200, "")
	waiting := acquire(at.voters[1], "two", waiters)
	c.waiters("plain", 1)
	at.leader.post("release", `{"key":"plain","owner":"one"}`).is(t, 200, "")
	second := waiting.answer(t).is(t, 200, "")
	if second.Lock.Version <= first.Lock.Version {
		t.Errorf("version %d after %d", second.Lock.Version, first.Lock.Version)
	}
	const request = "POST /locks/acquire("
	want := map[string]string{
		// The second commit asks for the caller's TTL, which is longer than a wait's lease.
		holders: request + commitShape + " " + commitShape + ")",
		// The agent learns of the grant by sending the request again, and then asks for
		// the caller's TTL.
		waiters: request + commitShape + " wait(" + commitShape + " " + commitShape + "))",
	}
	until(t, formTime, "every span is here", func() error {
		var errs []error
		for trace, shape := range want {
			if got := shapeOf(r.within(trace)); got != shape {
				errs = append(errs, fmt.Errorf("trace %s is %s, want %s", trace, got, shape))
			}
		}
		return errors.Join(errs...)
	})
	r.keep(t, r.within(holders), r.within(waiters))
	forwards := slices.DeleteFunc(slices.Clone(r.within(holders).Below), isDelay)
	leadsTo(t, r.within(waiters).Named("wait"), forwards[len(forwards)-1], "")
}

// madeBy checks that each span was made by the right process, that all belong to one
// trace, and that no span began before its parent. The times can be compared because all
// processes use the same host's clock.
func madeBy(t *testing.T, n *spans.Span, application, agent, leader string) {
	t.Helper()
	by := map[string]string{"work": application, "serve": agent, "forward": agent, "wait": agent}
	var look func(n *spans.Span)
	look = func(x *spans.Span) {
		want, known := by[x.Name]
		switch {
		case strings.HasPrefix(x.Name, "raftlock."):
			want = application
		case !known:
			want = leader
		}
		if x.Process != want || !slices.Equal(x.TraceId, n.TraceId) {
			t.Errorf("%s of %s is of trace %x, want %s's of %x", x.Name, x.Process, x.TraceId, want, n.TraceId)
		}
		for _, b := range slices.DeleteFunc(slices.Clone(x.Below), isDelay) {
			if b.Began() < x.Began() {
				t.Errorf("%s began %v before its parent %s", b.Name, x.Began()-b.Began(), x.Name)
			}
			look(b)
		}
	}
	look(n)
}

// leadsTo checks that the span of a wait has a link to the holder's trace, with the right
// attributes.
func leadsTo(t *testing.T, wait, holders *spans.Span, agent string) {
	t.Helper()
	if len(wait.Links) != 1 || len(wait.Events) != 1 || wait.Events[0].Name != "granted" {
		t.Fatalf("the wait has links %v and events %v", wait.Links, wait.Events)
	}
	link := wait.Links[0]
	if !slices.Equal(link.TraceId, holders.TraceId) || !slices.Equal(link.SpanId, holders.SpanId) {
		t.Errorf("the wait leads to span %x of trace %x, the holder's is %x of %x", link.SpanId, link.TraceId, holders.SpanId, holders.TraceId)
	}
	if got := spans.Attribute(link.Attributes, "raftlock.holder.agent"); got != agent {
		t.Errorf("the holder's agent is %q, want %s", got, agent)
	}
}

// keep prints the traces, and writes them to a file that trace viewers can open.
func (r *receiver) keep(t *testing.T, traces ...*spans.Span) {
	t.Helper()
	for _, n := range traces {
		t.Logf("the trace of the %s\n%s", n.Process, strings.Join(n.Report(n.Waiter(), n.Holder()).Lines(), "\n"))
	}
	text, err := r.json(traces...)
	must(t, err)
	file := os.Getenv("RAFTLOCK_TRACE")
	if file == "" {
		file = runPath("trace.json")
	}
	must(t, os.MkdirAll(filepath.Dir(file), 0o755))
	must(t, os.WriteFile(file, text, 0o600))
	t.Logf("the same as OTLP JSON, which Jaeger's search page opens, %d bytes: %s", len(text), file)
}
