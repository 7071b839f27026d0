package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/raftlock/raftlock/agent/lease"
	"github.com/raftlock/raftlock/agent/local/session"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// errExited means that the application's process is gone.
var errExited = errors.New("process exited")

// App is one application process on a member's host. It uses the SDK that we ship, or a lineClient.
type App struct {
	Name string
	m    *Member
	pid  int32

	ctx    context.Context // ends with the process
	cancel context.CancelFunc
	exited chan struct{}

	mu      sync.Mutex // guards the rest
	session *raftlock.Session
	opens   int           // sessions opened, including by earlier processes with the same name
	ttl     time.Duration // the longest TTL that was requested for this session
	handles []*Handle
	waiting int // Lock calls under way
	streams map[*Pipe[*api.SessionRequest, *api.SessionResponse]]struct{}
	gate    chan struct{} // non-nil while stopped, closed by Continue
	stirred time.Duration // when Stop or Continue was called last
	// joined has, for each of its sessions, the processes that were told that they have joined it.
	joined map[*raftlock.Session][]*App
	owned  sync.WaitGroup
}

// Handle is one granted lock of an App, as the checkers see it.
type Handle struct {
	App   *App
	Lock  *raftlock.Lock
	Name  string
	Token uint64 // the token at the grant; a conversion changes it

	session  *raftlock.Session
	mu       sync.Mutex // guards the rest
	unlocked bool       // the application has called Unlock
	last     uint64     // the newest token that the application knows
}

func (h *Handle) grant() (holder, lock string, token uint64) {
	now, err := h.Lock.Token()
	h.mu.Lock()
	defer h.mu.Unlock()
	if err == nil {
		h.last = max(h.last, now)
	}
	return h.App.Name, h.Name, h.last
}

func (h *Handle) owner() believer { return owner{h.App, h.session} }

// StartApp starts a process on m's host. The process has no session before Open.
func (c *Cluster) StartApp(m *Member, name string) *App {
	ctx, cancel := context.WithCancel(context.Background()) // ended by Kill
	c.mu.Lock()
	a := &App{
		Name: name, m: m, pid: int32(1000 + len(c.apps)), ctx: ctx, cancel: cancel,
		exited: make(chan struct{}), streams: make(map[*Pipe[*api.SessionRequest, *api.SessionResponse]]struct{}),
		joined: make(map[*raftlock.Session][]*App),
	}
	for _, b := range c.apps {
		if b.Name == name {
			b.mu.Lock()
			a.opens = b.opens // so that the new process draws other random numbers
			b.mu.Unlock()
		}
	}
	c.apps = append(c.apps, a)
	c.mu.Unlock()
	return a
}

// Apps returns all processes that were ever started.
func (c *Cluster) Apps() []*App {
	c.mu.Lock()
	defer c.mu.Unlock()
	return append([]*App(nil), c.apps...)
}

// Open opens a session for the process, which has one at a time.
func (a *App) Open(ctx context.Context, ttl time.Duration) error {
	ctx, cancel := a.within(ctx)
	defer cancel()
	a.mu.Lock()
	a.opens++
	purpose := fmt.Sprintf("app/%s/%d", a.Name, a.opens)
	a.mu.Unlock()
	random := randReader{a.m.c.W.Rand(purpose)}
	s, err := raftlock.NewSession(ctx,
		raftlock.WithDialer(a.dial), raftlock.WithClock(a.m.Host.Clock()), raftlock.WithTTL(ttl),
		raftlock.WithRand(random), raftlock.WithTracerProvider(a.m.c.cfg.Traces), raftlock.WithGrace(0))
	if err != nil {
		return err
	}
	a.mu.Lock()
	a.session, a.ttl = s, ttl
	a.mu.Unlock()
	var id []byte
	if _, err := fmt.Sscanf(s.String(), "session %x", &id); err != nil {
		return fmt.Errorf("read the id of %q: %w", s, err)
	}
	a.m.c.Checks.opened(fsm.ID(id), owner{a, s})
	a.m.c.Checks.survey.add(sdkSession{owner{a, s}, fsm.ID(id)})
	return nil
}

// Join adds the process to the session of another process, for as long as it lives.
func (a *App) Join(ctx context.Context, of *App) error {
	ctx, cancel := a.within(ctx)
	defer cancel()
	client, err := raftlock.NewClient(raftlock.WithDialer(a.dial), raftlock.WithClock(a.m.Host.Clock()))
	if err != nil {
		return err
	}
	session := of.Session()
	member, err := client.Join(ctx, session.Pass())
	if err != nil {
		return err
	}
	a.owned.Go(func() {
		<-a.ctx.Done()
		member.Close()
	})
	of.mu.Lock()
	of.joined[session] = append(of.joined[session], a)
	of.mu.Unlock()
	a.m.c.Checks.tell(joined{owner{of, session}, a.pid})
	return nil
}

// owner is a process together with one of its sessions. It implements believer.
type owner struct {
	app     *App
	session *raftlock.Session
}

func (o owner) String() string { return o.app.Name }
func (o owner) Believes() bool {
	return o.app.Alive() && o.app.Session() == o.session && o.session.Err() == nil
}

func (o owner) Exited() bool { return !o.app.Alive() }

func (o owner) Unseen() bool { return o.app.m.Host.Lost() }

func (o owner) Lease() time.Duration {
	o.app.mu.Lock()
	defer o.app.mu.Unlock()
	return o.app.ttl
}

func (o owner) Stirred() (last time.Duration, stopped bool) {
	o.app.mu.Lock()
	defer o.app.mu.Unlock()
	return o.app.stirred, o.app.gate != nil
}

func (o owner) Joined() (any, lives, runs bool) {
	o.app.mu.Lock()
	joined := o.app.joined[o.session]
	o.app.mu.Unlock()
	for _, a := range joined {
		_, stopped := owner{app: a}.Stirred()
		lives = lives || a.Alive()
		runs = runs || a.Alive() && !stopped
	}
	return len(joined) > 0, lives, runs
}

// SetTTL changes the session's TTL.
func (a *App) SetTTL(ctx context.Context, ttl time.Duration) error {
	ctx, cancel := a.within(ctx)
	defer cancel()
	a.mu.Lock()
	s := a.session
	a.ttl = max(a.ttl, ttl)
	handles := slices.Clone(a.handles)
	a.mu.Unlock()
	if err := s.SetTTL(ctx, ttl); err != nil {
		return err
	}
	for _, h := range handles {
		if clock := a.m.Host.Clock()(); h.Valid() && h.Lock.Deadline() > lease.HolderDeadline(clock, ttl) {
			a.m.c.W.Fail("%s has a TTL of %v at %v, and believes until %v that it holds %s", a.Name, ttl, clock, h.Lock.Deadline(), h.Name)
		}
	}
	return nil
}

// Stop does what SIGSTOP does, as far as it can be seen from outside: until Continue,
// nothing leaves the process and nothing enters it. Its clock runs, so its locks expire.
// Stop returns false if the process was stopped already. Then leave Continue to the
// caller that stopped it.
func (a *App) Stop() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.gate != nil {
		return false
	}
	a.gate = make(chan struct{})
	a.stirred = a.m.c.W.Now()
	return true
}

// Continue undoes Stop.
func (a *App) Continue() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.gate != nil {
		close(a.gate)
		a.gate = nil
	}
	a.stirred = a.m.c.W.Now()
}

// running waits while the process is stopped.
func (a *App) running() {
	for {
		a.mu.Lock()
		gate := a.gate
		a.mu.Unlock()
		if gate == nil {
			return
		}
		select {
		case <-gate:
		case <-a.ctx.Done():
			return
		}
	}
}

// within returns a context that also ends when the process ends.
func (a *App) within(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(a.ctx, cancel)
	return ctx, func() { stop(); cancel() }
}

// Session returns the session that was opened last, or nil.
func (a *App) Session() *raftlock.Session {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.session
}

// connect connects to the agent on the app's host, as a Unix socket would.
func (a *App) connect() (ag localHalf, client *Pipe[*api.SessionRequest, *api.SessionResponse], server *Pipe[*api.SessionResponse, *api.SessionRequest], err error) {
	if a.ctx.Err() != nil {
		return nil, nil, nil, errExited
	}
	ag = a.m.local()
	if ag == nil || !a.m.Host.Up() {
		return nil, nil, nil, ErrConnectionRefused
	}
	client, server = NewPipe[*api.SessionRequest, *api.SessionResponse](a.m.Host, a.Name)
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.ctx.Err() != nil { // Kill came in between
		return nil, nil, nil, errExited
	}
	a.streams[client] = struct{}{}
	return ag, client, server, nil
}

// dial opens a session stream for the SDK.
func (a *App) dial(context.Context) (raftlock.Stream, error) {
	ag, client, server, err := a.connect()
	if err != nil {
		return nil, err
	}
	host := a.m.Host.Context()
	a.owned.Go(func() {
		// This is the agent's end of the stream. Serve returns when the stream breaks.
		checks := a.m.c.Checks
		checks.tell(streamBegan{server, a.Name, a.m.Host.Clock()})
		_ = ag.Sessions().Serve(host, serverStream{checks, server}, process{a})
		checks.tell(streamEnded{server})
	})
	return clientStream{a, client}, nil
}

type clientStream struct {
	a *App
	p *Pipe[*api.SessionRequest, *api.SessionResponse]
}

func (s clientStream) Send(r *api.SessionRequest) error {
	s.a.running()
	return s.p.Send(r)
}

func (s clientStream) Recv() (*api.SessionResponse, error) {
	m, err := s.p.Recv()
	s.a.running()
	return m, err
}

func (s clientStream) Close() error {
	s.a.mu.Lock()
	delete(s.a.streams, s.p)
	s.a.mu.Unlock()
	s.p.Close()
	return nil
}

// serverStream is the agent's end of a stream. It shows every message to the checkers.
type serverStream struct {
	checks *Checks
	p      *Pipe[*api.SessionResponse, *api.SessionRequest]
}

func (s serverStream) Send(r *api.SessionResponse) error {
	s.checks.tell(said{s.p, r})
	return s.p.Send(r)
}

func (s serverStream) Recv() (*api.SessionRequest, error) {
	r, err := s.p.Recv()
	if err == nil {
		s.checks.tell(heard{s.p, r})
	}
	return r, err
}

func (s serverStream) Close() { s.p.Close() }

// process is what the kernel knows about an App. It implements session.Peer.
type process struct{ a *App }

func (p process) Process() *command.Process {
	return &command.Process{Pid: p.a.pid, StartTicks: uint64(p.a.pid), BootId: p.a.m.Host.Name, Id: 1}
}
func (p process) Identity() string { return "uid:1000" }
func (p process) Command() string  { return "app" }
func (p process) Same(o session.Peer) bool {
	q, ok := o.(process)
	return ok && q.a == p.a
}
func (p process) Exited() <-chan struct{} { return p.a.exited }
func (p process) Release()                {}

// gone reports whether a process that the log names has exited, as the kernel of m's host
// would. For processes of other hosts the answer is false, because this kernel does not
// know them.
func (m *Member) gone(p *command.Process) bool {
	if p.BootId != m.Host.Name {
		return false
	}
	for _, a := range m.c.Apps() {
		if a.m == m && a.pid == p.Pid {
			return !a.Alive()
		}
	}
	return true
}

// Lock acquires a lock, waiting for it if necessary. The checkers watch the returned
// handle.
func (a *App) Lock(ctx context.Context, name string, opts ...raftlock.LockOption) (*Handle, error) {
	return a.acquire(ctx, name, func(ctx context.Context, s *raftlock.Session) (*raftlock.Lock, error) {
		return s.Lock(ctx, name, opts...)
	})
}

// TryLock acquires a lock, or fails at once if it is held.
func (a *App) TryLock(ctx context.Context, name string, opts ...raftlock.LockOption) (*Handle, error) {
	return a.acquire(ctx, name, func(ctx context.Context, s *raftlock.Session) (*raftlock.Lock, error) {
		return s.TryLock(ctx, name, opts...)
	})
}

// RLock acquires a lock together with others who share it.
func (a *App) RLock(ctx context.Context, name string, opts ...raftlock.LockOption) (*Handle, error) {
	return a.acquire(ctx, name, func(ctx context.Context, s *raftlock.Session) (*raftlock.Lock, error) {
		return s.RLock(ctx, name, opts...)
	})
}

func (a *App) acquire(ctx context.Context, name string, do func(context.Context, *raftlock.Session) (*raftlock.Lock, error)) (*Handle, error) {
	s := a.Session()
	if s == nil {
		return nil, fmt.Errorf("%s has no session", a.Name)
	}
	ctx, cancel := a.within(ctx)
	defer cancel()
	a.countWaiting(1)
	call := a.m.c.Checks.asks(owner{a, s}, name)
	l, err := do(ctx, s)
	a.countWaiting(-1)
	a.ended(ctx, "lock "+name)
	var token uint64
	if err == nil {
		token, err = l.Token()
	}
	a.m.c.Checks.tell(answered{call, token})
	if err != nil {
		return nil, err
	}
	h := &Handle{App: a, Lock: l, Name: name, Token: token, session: s, last: token}
	a.mu.Lock()
	a.handles = append(a.handles, h)
	a.mu.Unlock()
	a.m.c.Checks.granted(h)
	context.AfterFunc(l.Context(), func() {
		if _, _, token := h.grant(); !h.givenUp() {
			a.m.c.Checks.tell(lost{owner{a, s}, name, token})
		}
	})
	a.m.c.W.Logf("%s holds %s with token %d", a.Name, name, token)
	return h, nil
}

func (a *App) countWaiting(more int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.waiting += more
}

// Upgrade makes a shared lock exclusive, if nobody else shares it.
func (h *Handle) Upgrade(ctx context.Context) error { return h.convert(ctx, h.Lock.Upgrade) }

// Downgrade lets others share the lock.
func (h *Handle) Downgrade(ctx context.Context) error { return h.convert(ctx, h.Lock.Downgrade) }

func (h *Handle) convert(ctx context.Context, do func(context.Context) error) error {
	ctx, cancel := h.App.within(ctx)
	defer cancel()
	err := do(ctx)
	h.App.ended(ctx, "convert "+h.Name)
	if err != nil {
		return err
	}
	h.App.m.c.Checks.converted(h)
	_, _, token := h.grant()
	h.App.m.c.W.Logf("%s has converted %s, and has token %d", h.App.Name, h.Name, token)
	return nil
}

// StartUnlock releases the lock, and does not wait for the cluster.
func (h *Handle) StartUnlock() {
	h.mu.Lock()
	h.unlocked = true
	h.mu.Unlock()
	h.Lock.StartUnlock()
}

// Unlock releases the lock. The application does not use the lock from the call on, so the
// handle is not Valid any more, even if the release fails.
func (h *Handle) Unlock(ctx context.Context) error {
	h.mu.Lock()
	h.unlocked = true
	h.mu.Unlock()
	ctx, cancel := h.App.within(ctx)
	defer cancel()
	err := h.Lock.Unlock(ctx)
	h.App.ended(ctx, "unlock "+h.Name)
	if err == nil {
		_, _, token := h.grant()
		h.App.m.c.Checks.released(h.Name, token)
	}
	return err
}

// overrunMax is how long after the end of its context a call may return.
const overrunMax = 50 * time.Millisecond

// ended fails the test if a call returned too long after the end of its context.
func (a *App) ended(ctx context.Context, what string) {
	if d, ok := ctx.Deadline(); ok && ctx.Err() != nil && a.Alive() && time.Since(d) > overrunMax {
		a.m.c.W.Fail("%s: %s ended %v after its context", a.Name, what, time.Since(d))
	}
}

// givenUp reports whether the application has unlocked it, or tried to.
func (h *Handle) givenUp() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.unlocked
}

// Valid reports whether the application would see a valid lock now. For a dead application
// it is false.
func (h *Handle) Valid() bool { return !h.givenUp() && h.App.Alive() && h.Lock.Valid() }

// Until returns the handle's holder deadline, in true time.
func (h *Handle) Until() time.Duration { return h.App.m.Host.True(h.Lock.Deadline()) }

// Alive reports whether the process lives. A stopped process lives too.
func (a *App) Alive() bool { return a.ctx.Err() == nil }

// Kill does what kill -9 does: the process's streams break, the kernel tells the agent, and
// nothing of the process runs any more.
func (a *App) Kill() {
	a.mu.Lock()
	if a.ctx.Err() != nil {
		a.mu.Unlock()
		return
	}
	a.cancel()
	close(a.exited)
	streams := a.streams
	a.streams = nil
	s := a.session
	a.mu.Unlock()
	for p := range streams {
		p.Close()
	}
	if s != nil {
		// Close ends the SDK's goroutines. It sends nothing to the agent, because the
		// streams are broken and dial refuses new ones. The context must not end before the
		// call: Close would still wait for some seconds then.
		a.owned.Go(func() {
			ctx, cancel := context.WithTimeout(context.Background(), time.Nanosecond)
			defer cancel()
			_ = s.Close(ctx)
		})
	}
}

// wait waits until no goroutine of the process runs any more.
func (a *App) wait() { a.owned.Wait() }

// Break breaks the process's streams. The process lives on, and resumes its session.
func (a *App) Break() {
	a.mu.Lock()
	var streams []*Pipe[*api.SessionRequest, *api.SessionResponse]
	for p := range a.streams {
		streams = append(streams, p)
	}
	a.mu.Unlock()
	for _, p := range streams {
		p.Close()
	}
}
