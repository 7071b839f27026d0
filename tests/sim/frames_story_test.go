package sim

import (
	"context"
	"errors"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// framesPatience is the longest that a call of a story may take. It has to cover a lease, an
// election, and the time to link and attach again.
const framesPatience = 10 * time.Second

// frameStory is a short run that is repeated with a fault at each of its frames. It has two
// applications, a and b, on two forwarders.
type frameStory struct {
	name string
	// least is the fewest reruns that this story may have. It is nine tenths of the number
	// when the story was written, because the messages of raft differ from run to run.
	least int
	// prepare runs before the first frame that counts. If it is nil, all frames count, from
	// the beginning of the world.
	prepare func(*stage)
	tell    func(*stage)
	// anew gives every run a cluster of its own. A story needs this if its faults are to meet a
	// cluster that is just beginning, in which most agents have no link yet.
	anew bool
	// expires is true if the story leaves a without its agent for about as long as the lease.
	// Then a's session may end.
	expires bool
	// everyLink makes the frames of all agents' links count, not only those of the forwarders.
	everyLink bool
	// sampled makes the faults of all frames be drawn at random, not only those of Raft
	// frames and questions. draws is how many are drawn; 0 means framesSampled.
	sampled bool
	draws   int
	// voters is how many voters the cluster has; 0 means framesVoters. A story needs more if it
	// stops a voter itself, because the fault can stop another one at the same time; if it is about
	// the beginning of a cluster; or if it is so short that three voters send fewer frames than least.
	voters int
}

func (x frameStory) draw() int {
	if x.draws > 0 {
		return x.draws
	}
	return framesSampled
}

func (x frameStory) size() int {
	if x.voters > 0 {
		return x.voters
	}
	return framesVoters
}

// together returns how many runs of the story follow each other in one cluster.
func (x frameStory) together() int {
	if x.anew {
		return 1
	}
	return framesTogether
}

var frameStories = []frameStory{
	{name: "acquire", least: 175, anew: true, prepare: func(*stage) {}, tell: func(s *stage) {
		s.start()
		s.lock(s.a, "x")
	}},
	{name: "acquire at the leader", least: 235, anew: true, everyLink: true, prepare: func(*stage) {}, tell: func(s *stage) {
		s.a = s.c.StartApp(s.c.Leader(), "a")
		if s.openAt(s.a) {
			s.unlock(s.lock(s.a, "x"))
		}
	}},
	{name: "hand-off by unlock", least: 128, prepare: func(s *stage) {
		s.heldAndWaited()
	}, tell: func(s *stage) {
		s.unlock(s.held)
		s.await(s.wait)
	}},
	{name: "hand-off by kill", least: 138, voters: 5, prepare: func(s *stage) {
		s.heldAndWaited()
	}, tell: func(s *stage) {
		s.a.Kill()
		s.await(s.wait)
	}},
	{name: "cancel", least: 148, prepare: func(s *stage) {
		s.both()
		s.held = s.c.lock(s.a, "x")
	}, tell: func(s *stage) {
		wait := s.waits(s.b, "x")
		s.pause(100 * time.Millisecond)
		s.ends(wait)
	}},
	{name: "cancel and grant", least: 148, prepare: func(s *stage) {
		s.heldAndWaited()
	}, tell: func(s *stage) {
		unlocked := s.going(func() { s.unlock(s.held) })
		s.pause(time.Millisecond)
		s.ends(s.wait)
		<-unlocked
	}},
	{name: "renew", least: 470, prepare: func(s *stage) {
		s.both()
		s.held = s.c.lock(s.a, "x")
	}, tell: func(s *stage) {
		s.pause(700 * time.Millisecond)
		s.setTTL(s.a, 2*time.Second)
		s.pause(500 * time.Millisecond)
		s.setTTL(s.a, framesTTL)
		s.pause(700 * time.Millisecond)
	}},
	{name: "resume", least: 265, prepare: func(s *stage) {
		s.both()
		s.held = s.c.lock(s.b, "y")
		s.c.lock(s.a, "x")
		s.wait = s.waits(s.a, "y")
		s.queued("y", 1)
	}, tell: func(s *stage) {
		s.a.Break()
		s.lock(s.a, "w")
		s.unlock(s.held)
		s.await(s.wait)
	}},
	{name: "release", least: 168, prepare: func(s *stage) {
		s.both()
		s.held = s.c.lock(s.a, "x")
	}, tell: func(s *stage) {
		s.unlock(s.held)
		s.unlock(s.lock(s.a, "x"))
	}},
	{name: "end", least: 140, voters: 5, prepare: func(s *stage) {
		s.heldAndWaited()
		s.c.lock(s.b, "y")
		s.waits(s.a, "y")
		s.queued("y", 1)
	}, tell: func(s *stage) {
		s.close(s.a)
		s.await(s.wait)
	}},
	{name: "join and two deaths", least: 225, prepare: func(s *stage) {
		s.heldAndWaited()
		s.joins = s.c.StartApp(s.a.m, "joins")
	}, tell: func(s *stage) {
		s.join(s.joins, s.a)
		s.a.Kill()
		s.pause(300 * time.Millisecond)
		s.joins.Kill()
		s.await(s.wait)
	}},
	{name: "expire", least: 200, expires: true, sampled: true, draws: 200, prepare: func(s *stage) {
		s.heldAndWaited()
	}, tell: func(s *stage) {
		s.a.m.Host.Crash()
		s.await(s.wait)
	}},
	{name: "lost and taken anew", least: 200, expires: true, voters: 5, sampled: true, draws: 200, prepare: func(s *stage) {
		s.heldAndWaited()
	}, tell: func(s *stage) {
		// When a's agent comes back, the holder deadline of a's session has passed. The session
		// usually still lives, because the new leader gave it a whole new lease.
		s.crash(s.c.Leader(), 300*time.Millisecond)
		s.crash(s.a.m, framesTTL+300*time.Millisecond)
		s.await(s.wait)
		s.unlock(s.wait.handle)
		s.lock(s.a, "x")
	}},
	{name: "hand-off across an election", least: 200, voters: 5, sampled: true, draws: 200, prepare: func(s *stage) {
		s.heldAndWaited()
	}, tell: func(s *stage) {
		s.crash(s.c.Leader(), 300*time.Millisecond)
		s.unlock(s.held)
		s.await(s.wait)
	}},
	{name: "bootstrap", least: 300, anew: true, voters: 5, sampled: true, draws: 300, everyLink: true, tell: func(s *stage) {
		s.start()
		s.lock(s.a, "x")
	}},
}

// stage is one run of a story.
type stage struct {
	c     *Cluster
	story frameStory
	fault FrameFault
	aim   *Aim
	// earlier is how many applications the cluster had before this run.
	earlier int

	ctx    context.Context // ends with the story
	cancel context.CancelFunc
	a, b   *App
	joins  *App // another process, which joins a's session
	closed *App // the application whose session the story closed
	held   *Handle
	wait   *framesWait
	all    []*framesWait

	longest  time.Duration // the time of the longest successful call
	recorded []FrameFault
	frames   int
}

// framesWait is a Lock call that is still running, or has returned.
type framesWait struct {
	app    *App
	name   string
	cancel context.CancelFunc
	over   chan struct{} // closed when the call has returned
	handle *Handle
	err    error
}

func (s *stage) begin() {
	s.ctx, s.cancel = context.WithCancel(context.Background())
}

// call returns the context for one call. When the call has returned, pass its error to over,
// which notes how long a successful call took.
func (s *stage) call() (ctx context.Context, over func(error)) {
	began := s.c.W.Now()
	ctx, cancel := context.WithTimeout(s.ctx, framesPatience)
	return ctx, func(err error) {
		cancel()
		if err == nil {
			s.longest = max(s.longest, s.c.W.Now()-began)
		}
	}
}

// apps returns the applications of this run.
func (s *stage) apps() []*App { return s.c.Apps()[s.earlier:] }

// pause makes the story wait. The applications continue to run.
func (s *stage) pause(d time.Duration) { time.Sleep(d) }

// both opens the sessions of a and b, before the first frame that counts.
func (s *stage) both() {
	s.a = s.c.open(s.c.Forwarders[0], "a", framesTTL)
	s.b = s.c.open(s.c.Forwarders[1], "b", framesTTL)
}

// heldAndWaited makes a hold x, and b wait for it.
func (s *stage) heldAndWaited() {
	s.both()
	s.held = s.c.lock(s.a, "x")
	s.wait = s.waits(s.b, "x")
	s.queued("x", 1)
}

func (s *stage) queued(name string, n uint64) {
	s.c.Wait(5*time.Second, "waiter in the queue", func() bool { return s.c.waiters(name) == n })
}

// start starts a and opens its session, as part of the story.
func (s *stage) start() {
	s.a = s.c.StartApp(s.c.Forwarders[0], "a")
	s.openAt(s.a)
}

func (s *stage) openAt(a *App) bool {
	ctx, over := s.call()
	err := a.Open(ctx, framesTTL)
	over(err)
	s.owes(a, err, "a session")
	return err == nil
}

// join adds a to the session of the application of.
func (s *stage) join(a, of *App) {
	ctx, over := s.call()
	err := a.Join(ctx, of)
	over(err)
	if of.Alive() && of.Session().Err() == nil {
		s.owes(a, err, "a part in the session of "+of.Name)
	}
}

// owes fails the run if a call of an application failed without a reason. There is no reason
// to fail if the application lives and its agent runs, at least by now.
func (s *stage) owes(a *App, err error, what string) {
	if err == nil || !a.Alive() || !a.m.Host.Up() || s.stalls() {
		return
	}
	if session := a.Session(); session != nil && session.Err() != nil && s.cutOff(a) {
		return
	}
	s.c.W.Fail("%s lives, and did not get %s: %v", a.Name, what, err)
}

// stalls reports whether the cluster may not get founded because of the fault. If the fault
// kills the founder after others have promised to join its list, they wait until it comes
// back.
func (s *stage) stalls() bool {
	hit := s.aim.Hit()
	killed := s.fault.Action == KillFrom || s.fault.Action == KillFromSent || s.fault.Action == KillTo
	return s.story.prepare == nil && hit != nil && killed && !s.fault.Relink
}

// lock acquires a lock. If the grant came too late to be used, lock asks again.
func (s *stage) lock(a *App, name string) *Handle {
	if a.Session() == nil {
		return nil
	}
	ctx, over := s.call()
	for {
		h, err := a.Lock(ctx, name)
		if errors.Is(err, raftlock.ErrLost) && ctx.Err() == nil && a.Session().Err() == nil {
			continue
		}
		over(err)
		s.owes(a, err, name)
		return h
	}
}

// waits starts a Lock call in the background.
func (s *stage) waits(a *App, name string) *framesWait {
	ctx, cancel := context.WithCancel(s.ctx)
	w := &framesWait{app: a, name: name, cancel: cancel, over: make(chan struct{})}
	s.all = append(s.all, w)
	a.owned.Go(func() {
		defer close(w.over)
		defer cancel()
		for {
			w.handle, w.err = a.Lock(ctx, name)
			if !errors.Is(w.err, raftlock.ErrLost) || ctx.Err() != nil || a.Session().Err() != nil {
				return
			}
		}
	})
	return w
}

// ends cancels a Lock call, and fails the run if the call does not return within a second.
func (s *stage) ends(w *framesWait) {
	w.cancel()
	select {
	case <-w.over:
	case <-time.After(time.Second):
		s.c.Fatal("%s's wait for %s does not end", w.app.Name, w.name)
	}
}

// await waits for a Lock call that must succeed, unless its application or its agent died.
func (s *stage) await(w *framesWait) {
	ctx, over := s.call()
	select {
	case <-w.over:
	case <-ctx.Done():
		s.ends(w)
	}
	over(w.err)
	s.owes(w.app, w.err, w.name)
}

func (s *stage) going(f func()) <-chan struct{} {
	done := make(chan struct{})
	go func() {
		defer close(done)
		f()
	}()
	return done
}

func (s *stage) unlock(h *Handle) {
	if h == nil {
		return
	}
	ctx, over := s.call()
	err := h.Unlock(ctx)
	over(err)
	if err != nil && !errors.Is(err, raftlock.ErrLost) && !errors.Is(err, raftlock.ErrReleased) {
		s.owes(h.App, err, "its unlock of "+h.Name+" confirmed")
	}
}

// crash is a crash that belongs to the story. It is not the fault that the run tests.
func (s *stage) crash(m *Member, back time.Duration) {
	m.Host.Crash()
	m.Host.RestartAfter(back)
}

func (s *stage) setTTL(a *App, ttl time.Duration) {
	ctx, over := s.call()
	ctx, cancel := a.within(ctx)
	defer cancel()
	err := a.Session().SetTTL(ctx, ttl)
	over(err)
	s.owes(a, err, "another TTL")
}

func (s *stage) close(a *App) {
	s.closed = a
	ctx, over := s.call()
	ctx, cancel := a.within(ctx)
	defer cancel()
	err := a.Session().Close(ctx)
	over(err)
	s.owes(a, err, "its session closed")
}

// lastWaits cancels all Lock calls that still wait. Each of them must return.
func (s *stage) lastWaits() {
	s.cancel()
	for _, w := range s.all {
		s.ends(w)
	}
}

// unlockAll releases the locks that living applications hold.
func (s *stage) unlockAll() {
	ctx, cancel := context.WithTimeout(context.Background(), framesPatience)
	defer cancel()
	for _, h := range s.handles() {
		if !h.Valid() {
			continue
		}
		// The faults may have lasted so long that the session's holder deadline passes during this
		// call, and then the leader deadline.
		if err := h.Unlock(ctx); !errors.Is(err, raftlock.ErrLost) && !errors.Is(err, raftlock.ErrSessionEnded) {
			s.c.must(h.App.Name+" unlocks "+h.Name, err)
		}
	}
}

// soon locks a lock that nobody holds. This takes no longer than an election.
func (s *stage) soon(z *App, name string) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	h, err := z.Lock(ctx, name)
	s.c.must("another application locks "+name+" afterwards", err)
	s.c.must("and unlocks it", h.Unlock(ctx))
}

// living counts the open sessions of the processes that live.
func (s *stage) living() (n int) {
	for _, a := range s.apps() {
		if session := a.Session(); session != nil && a.Alive() && session.Err() == nil {
			n++
		}
	}
	return n
}

// ended counts the sessions that ended although their process lives. That may happen only if
// the agent was away for longer than the lease, so in all other cases the run fails.
func (s *stage) ended() (n int) {
	for _, a := range s.apps() {
		session := a.Session()
		if session == nil || !a.Alive() || a == s.closed || session.Err() == nil {
			continue
		}
		n++
		if !s.cutOff(a) {
			s.c.W.Fail("%s lives, and its session ended: %v", a.Name, session.Err())
		}
	}
	return n
}

// cutOff reports whether the fault, or the story itself, killed the application's agent.
func (s *stage) cutOff(a *App) bool {
	if s.story.expires && a == s.a {
		return true
	}
	hit := s.aim.Hit()
	if hit == nil || s.fault.Relink {
		return false
	}
	switch s.fault.Action {
	case KillFrom, KillFromSent:
		return hit.from.app == nil && hit.from.host == a.m.Host
	case KillTo:
		return hit.to.app == nil && hit.to.host == a.m.Host
	}
	return false
}
