package sim

import (
	"context"
	"fmt"
	"strings"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/status"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/agent/local/service"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
)

// With these methods, stories take locks and inspect them.

// must ends the story when err is not nil.
func (c *Cluster) must(what string, err error) {
	if err != nil {
		c.Fatal("%s: %v", what, err)
	}
}

// open starts an application and opens its session.
func (c *Cluster) open(m *Member, name string, ttl time.Duration) *App {
	a := c.StartApp(m, name)
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	c.must("open "+name, a.Open(ctx, ttl))
	return a
}

// lock acquires a lock. It may take a minute.
func (c *Cluster) lock(a *App, name string) *Handle {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	h, err := a.Lock(ctx, name)
	c.must(a.Name+" locks "+name, err)
	return h
}

// queue waits for a lock in the background, and returns when the wait is in the queue. If
// the lock is granted, the channel gets the handle. The channel is closed when the wait has
// ended.
func (c *Cluster) queue(ctx context.Context, a *App, name string) <-chan *Handle {
	got := make(chan *Handle, 1)
	before := c.waiters(name)
	a.owned.Go(func() {
		defer close(got)
		if h, err := a.Lock(ctx, name); err == nil {
			got <- h
		}
	})
	c.Wait(10*time.Second, a.Name+" waits for "+name, func() bool { return c.waiters(name) > before })
	return got
}

// take waits until a wait that queue started is granted.
func (c *Cluster) take(got <-chan *Handle, within time.Duration) *Handle {
	select {
	case h, ok := <-got:
		if !ok {
			c.Fatal("the wait ended without a grant")
		}
		return h
	case <-time.After(within):
		c.Fatal("no grant within %v", within)
	}
	return nil
}

// info returns what the leader's state says about a lock.
func (c *Cluster) info(name string) (i fsm.LockInfo, held bool) {
	if l := c.Leader(); l != nil {
		l.Inspect(func(s *fsm.State) { i, held = s.View().Get(name) })
	}
	return i, held
}

func (c *Cluster) waiters(name string) uint64 {
	i, _ := c.info(name)
	return i.Waiters
}

// token returns the token of a lock's holder, or 0 if nobody holds the lock.
func (c *Cluster) token(name string) uint64 {
	i, _ := c.info(name)
	return i.Holder.GetToken()
}

// sessions counts the sessions in the leader's state.
func (c *Cluster) sessions() (n int) {
	if l := c.Leader(); l != nil {
		l.Inspect(func(s *fsm.State) {
			s.Sessions(func(fsm.SessionInfo) bool { n++; return true })
		})
	}
	return n
}

// join starts another process, and waits until it has joined the session of the process of.
// If ttl is not 0, the new process sends heartbeats.
func (c *Cluster) join(of *RawApp, name string, ttl time.Duration) *RawApp {
	b := c.StartRaw(of.m, name)
	b.SendJoin(of)
	m, err := b.Await(5*time.Second, Attached(0))
	c.must(name+" joins", err)
	if m.GetAttached().Reason != api.Reason_REASON_OK {
		c.Fatal("%s joins: %v", name, m)
	}
	if ttl != 0 {
		b.KeepBeating(ttl / 9)
	}
	return b
}

// share acquires a lock together with others.
func (c *Cluster) share(a *App, name string) *Handle {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	h, err := a.RLock(ctx, name)
	c.must(a.Name+" shares "+name, err)
	return h
}

// openLines starts an application that speaks JSON lines, with a clock as slow as it may be.
func (c *Cluster) openLines(m *Member, name string) *lineClient {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	client, err := c.StartApp(m, name).openLines(ctx, linesTTL, 0.99)
	c.must("open "+name, err)
	return client
}

func (c *Cluster) lockByLines(client *lineClient, ask line) *lineLock {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	l, err := client.lock(ctx, ask)
	c.must(client.String()+" locks "+ask.Name, err)
	return l
}

// plain sends a request without a session through a member's agent, and returns its result.
func (c *Cluster) plain(m *Member, x *command.Command) *command.Result {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	r, err := m.Agent().Plain().Propose(ctx, x)
	if err != nil {
		c.W.Fail("plain request: %v", err)
		return &command.Result{}
	}
	return r.Result
}

// plainTake acquires x for an owner without a session. With a request id, it waits while
// another owner holds x.
func (c *Cluster) plainTake(ctx context.Context, m *Member, owner, request string, ttl time.Duration) (*command.Result, error) {
	r, err := m.Agent().Plain().Acquire(ctx, &command.PlainAcquire{
		Owner: owner, Lock: "x", TtlNanos: uint64(ttl), RequestId: request, Identity: "uid:1000",
	}, nil, 0)
	return r.Result, err
}

// sharePlain shares the lock x for an owner without a session.
func (c *Cluster) sharePlain(a *service.API, owner string) *api.PlainLock {
	r, err := a.Take(context.Background(), &api.TakeRequest{
		Acquire: plainFor(owner, time.Minute, 0), Terms: &api.Terms{Mode: api.Mode_MODE_SHARED},
	})
	c.must(owner+" shares x", err)
	return r.Lock
}

// refusedFor fails the run unless err has the given reason, and the given value of
// "applied".
func (c *Cluster) refusedFor(what string, err error, reason, applied string) *errdetails.ErrorInfo {
	for _, d := range status.Convert(err).Details() {
		if i, ok := d.(*errdetails.ErrorInfo); ok && i.Reason == reason && i.Metadata["applied"] == applied {
			return i
		}
	}
	c.Fatal("%s: %v, not %s with applied: %s", what, status.Convert(err).Proto(), reason, applied)
	return nil
}

// fill takes plain locks with large metadata until one is refused, and returns them with the refusal.
func (c *Cluster) fill(most int) (held []*api.PlainLock, err error) {
	for i := range most {
		r, err := c.plainAPI(c.Forwarders[0]).Acquire(context.Background(), &api.AcquireRequest{
			Lock: fmt.Sprint("big", i), Owner: "o", RequestId: "r", TtlNanos: new(uint64(time.Hour)), Metadata: map[string]string{"k": strings.Repeat("v", 4000)},
		})
		if err != nil {
			return held, err
		}
		held = append(held, r.Lock)
	}
	return held, nil
}

func (c *Cluster) contend(holder, waiter *Member) contended {
	return c.contendFor(ttlOfMembers, holder, waiter)
}

func (c *Cluster) paced(a *App, stop context.Context) *pace {
	p := &pace{c: c, done: make(chan struct{}), last: c.W.Now()}
	a.owned.Go(func() {
		defer close(p.done)
		for stop.Err() == nil {
			h, err := a.Lock(context.Background(), "pace-"+a.Name)
			if err == nil {
				err = h.Unlock(context.Background())
			}
			if err == nil {
				p.turned()
			}
			time.Sleep(20 * time.Millisecond)
		}
	})
	return p
}

func (c *Cluster) sessionCallers(m *Member, sessions int) caller {
	var apps []*App
	for range sessions {
		apps = append(apps, c.open(m, fmt.Sprint(m.name, "-", len(c.Apps())), 10*time.Second))
	}
	return func(ctx context.Context, lock string, n int) bool {
		h, err := apps[n%sessions].Lock(ctx, lock)
		if err != nil && ctx.Err() == nil {
			c.W.Fail("a call that had time left failed: %v", err)
		}
		if err == nil {
			h.StartUnlock()
		}
		return err == nil
	}
}

func (c *Cluster) plainCallers(m *Member) caller {
	return func(ctx context.Context, lock string, _ int) bool {
		ask := &command.PlainAcquire{Owner: "o", Lock: lock, TtlNanos: uint64(10 * time.Second), Identity: "u"}
		r, err := m.local().Plain().Acquire(ctx, ask, nil, 0)
		if err != nil || r.Code != command.Code_CODE_OK {
			return false
		}
		(&plainHold{c: c, via: m.local().Plain(), owner: "o", lock: lock, token: r.Standings[0].Token}).release(context.Background())
		return true
	}
}

// linked starts a scripted agent on a host of its own, and links it to the leader.
func (c *Cluster) linked(name string) *RawAgent {
	r := c.StartRawAgent(name)
	c.must("link", r.Link(c.Leader()))
	return r
}

// result proposes a command that must be applied, and returns its result.
func (c *Cluster) result(r *RawAgent, x *command.Command) *command.Result {
	p, err := r.Do(x)
	c.must("propose", err)
	if p.Outcome != linkpb.Proposed_OUTCOME_APPLIED {
		c.Fatal("%v: %v", x, p.Outcome)
	}
	return p.Result
}

// holding opens a session on a scripted agent and acquires a lock in it.
func (c *Cluster) holding(r *RawAgent, session byte, ttl time.Duration, lock string) (attachment uint64) {
	attachment = c.result(r, r.Open(session, 1, ttl)).Attachment
	if c.result(r, AcquireFor(session, attachment, 2, lock)).GetStandings()[0].State != command.Standing_STATE_HELD {
		c.Fatal("%s is not free", lock)
	}
	return attachment
}

// attach starts a scripted application and opens its session. The application sends
// heartbeats from then on.
func (c *Cluster) attach(m *Member, name string, ttl time.Duration) *RawApp {
	r := c.StartRaw(m, name)
	r.SendOpen(1, ttl)
	_, err := r.Await(5*time.Second, Attached(1))
	c.must("open", err)
	r.KeepBeating(ttl / 9)
	return r
}

// acquire acquires a free lock with a scripted application.
func (c *Cluster) acquire(r *RawApp, seq uint64, lock string) {
	r.SendAcquire(seq, lock)
	_, err := r.Await(5*time.Second, Stands(seq, api.Standing_STATE_HELD))
	c.must("acquire "+lock, err)
}
