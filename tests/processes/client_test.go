package processes

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/processes/fire"
)

// load says what a client under fire does. The client gets it as an argument when it
// starts. It writes its requests and their answers into a log, which remains when the
// client is killed.
type load struct {
	Name, Socket, Log string
	// Kind says how it uses the agent: sessionClient or one of the other kinds.
	Kind string
	// Hot is the number of locks for which all clients compete, Cold that of the others.
	// Prefix is the beginning of all their names.
	Prefix    string
	Hot, Cold int
	TTL       time.Duration
	// Workers is the number of workers. Each has one session at a time, and opens several
	// one after another.
	Workers int
	// Pause is the mean time between two turns of a worker.
	Pause time.Duration
	Seed  uint64
	// Tool is the path of the CLI. Only toolClient needs it.
	Tool string
	// Store is the socket of the store that the locks protect.
	Store string
}

// The kinds of clients.
const (
	sessionClient = "session" // the Go SDK
	pythonClient  = "python"  // the Python SDK: testdata/client.py
	plainClient   = "plain"   // JSON over HTTP
	toolClient    = "tool"    // raftlock run
)

// clientMain is the process of a client under fire. It works until its input ends. Then
// it closes its sessions and exits.
func clientMain() int {
	var l load
	if err := json.Unmarshal([]byte(os.Args[1]), &l); err != nil {
		return complain(err)
	}
	log, err := os.OpenFile(l.Log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return complain(err)
	}
	c := &client{load: l, log: log}
	ctx, cancel := context.WithCancel(context.Background())
	var all sync.WaitGroup
	for n := range l.Workers {
		random := rand.New(rand.NewPCG(l.Seed, uint64(n)))
		all.Go(func() {
			for ctx.Err() == nil {
				switch l.Kind {
				case plainClient:
					c.plainTurn(ctx, random)
				case toolClient:
					c.toolTurn(ctx, random)
				default:
					c.session(ctx, random)
				}
			}
		})
	}
	_, _ = io.Copy(io.Discard, os.Stdin)
	cancel()
	all.Wait()
	return 0
}

type client struct {
	load
	log           *os.File
	ops, sessions atomic.Int64
}

// note writes one line into the log, with a single write.
func (c *client) note(l fire.Line) {
	text, err := json.Marshal(l)
	if err == nil {
		_, err = c.log.Write(append(text, '\n'))
	}
	if err != nil {
		os.Exit(complain(err)) // if the log had gaps, the checks would get a wrong history
	}
}

// session opens a session, takes some turns in it, and closes it.
func (c *client) session(ctx context.Context, random *rand.Rand) {
	opening, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	s, err := raftlock.NewSession(opening, raftlock.WithSocket(c.Socket), raftlock.WithGrace(0), raftlock.WithTTL(c.TTL))
	if err != nil {
		return // the caller tries again at once; NewSession has already waited
	}
	number := int(c.sessions.Add(1))
	w := &turns{client: c, s: s, number: number, random: random}
	for range 10 + random.IntN(40) {
		if ctx.Err() != nil || s.Err() != nil {
			break
		}
		w.turn(ctx)
		idle(random, c.Pause)
	}
	c.note(fire.Line{At: clock(), Do: fire.DoClose, Session: number})
	closing, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	told := outcomeOf(s.Close(closing))
	if clock() >= s.Deadline() {
		// Close also returns when the lease has ended by this host's clock. For the cluster,
		// the session may live a little longer.
		told = fire.Unknown
	}
	c.note(fire.Line{At: clock(), Do: fire.DoClosed, Session: number, Outcome: told})
}

// turns has what one worker needs for its turns in one session.
type turns struct {
	*client
	s      *raftlock.Session
	number int
	random *rand.Rand
}

// idle waits for a random time, which is mean on average.
func idle(random *rand.Rand, mean time.Duration) {
	pass(min(time.Duration(random.ExpFloat64()*float64(mean)), 10*mean))
}

// draw chooses a lock at random. Half of the time it is a hot one, for which all compete.
func (l *load) draw(random *rand.Rand) string {
	if random.IntN(2) == 0 {
		return fmt.Sprintf("%shot-%d", l.Prefix, random.IntN(l.Hot))
	}
	return fmt.Sprintf("%scold-%d", l.Prefix, random.IntN(l.Cold))
}

func (w *turns) turn(ctx context.Context) {
	name := w.draw(w.random)
	switch n := w.random.IntN(10); {
	case n < 3:
		w.read(ctx, name)
	case n < 5:
		w.take(ctx, name, w.s.TryLock)
	default:
		w.take(ctx, name, w.s.Lock)
	}
}

// idKey is the metadata key for the ID of an acquire. Reads return it, and so show which
// acquire got the lock.
const idKey = "id"

func (w *turns) read(ctx context.Context, name string) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	c, err := raftlock.NewClient(raftlock.WithSocket(w.Socket), raftlock.WithGrace(0))
	if err != nil {
		return
	}
	defer func() { _ = c.Close() }()
	op := int(w.ops.Add(1))
	w.note(fire.Line{At: clock(), Do: fire.DoRead, Op: op, Lock: name})
	info, err := c.Get(ctx, name)
	w.note(fire.Line{At: clock(), Do: fire.DoTold, Op: op, Outcome: outcomeOf(err), Token: info.Token, Holder: info.Metadata[idKey]})
}

func (w *turns) take(ctx context.Context, name string, take func(context.Context, string, ...raftlock.LockOption) (*raftlock.Lock, error)) {
	longest := time.Second
	if w.random.IntN(10) == 0 {
		longest = 2 * w.TTL // long enough to wait through an election
	}
	ctx, cancel := context.WithTimeout(ctx, time.Duration(w.random.Int64N(int64(longest))))
	defer cancel()
	op := int(w.ops.Add(1))
	w.note(fire.Line{
		At: clock(), Do: fire.DoAcquire, Op: op, Session: w.number, Lock: name, TTL: w.TTL, Watched: !w.s.StreamBound(),
	})
	l, err := take(ctx, name, raftlock.WithMetadata(map[string]string{idKey: fire.ID(w.Name, op)}))
	told := fire.Line{At: clock(), Do: fire.DoAcquired, Op: op, Outcome: outcomeOf(err)}
	if err == nil {
		if told.Token, err = l.Token(); err != nil {
			told.Outcome = fire.Unknown // the lock was lost before its token could be read
		}
	}
	w.note(told)
	if l == nil {
		return
	}
	w.hold(op, l)
	if told.Token != 0 && write(w.Store, name, told.Token) {
		w.note(fire.Line{At: clock(), Do: fire.DoRefused, Op: op})
		w.hold(op, l)
	}
	if w.random.IntN(20) == 0 {
		return // do not release it: it ends with the session or the process
	}
	w.note(fire.Line{At: clock(), Do: fire.DoRelease, Op: op})
	releasing, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	err = l.Unlock(releasing)
	w.note(fire.Line{At: clock(), Do: fire.DoReleased, Op: op, Outcome: outcomeOf(err)})
	if w.random.IntN(10) == 0 {
		idle(w.random, 50*time.Millisecond)
		write(w.Store, name, told.Token) // a late write, like one that was on its way for long
	}
}

// hold checks the handle several times, mostly for a short time and sometimes for longer
// than a lease.
func (w *turns) hold(op int, l *raftlock.Lock) {
	looks := 1 + w.random.IntN(4)
	if w.random.IntN(200) == 0 {
		looks = 600
	}
	for range looks {
		at, deadline, valid := clock(), l.Deadline(), l.Valid()
		w.note(fire.Line{At: at, Do: fire.DoLook, Op: op, Deadline: deadline, Valid: valid})
		if !valid {
			// Check once more, a little later: a lost handle must stay lost.
			idle(w.random, 50*time.Millisecond)
			w.note(fire.Line{At: clock(), Do: fire.DoLook, Op: op, Deadline: l.Deadline(), Valid: l.Valid()})
			return
		}
		idle(w.random, 5*time.Millisecond)
	}
}

func outcomeOf(err error) fire.Outcome {
	var e *raftlock.Error
	switch {
	case err == nil:
		return fire.Done
	case errors.Is(err, raftlock.ErrHeld):
		return fire.Held
	case errors.As(err, &e) && e.Applied == raftlock.AppliedNo:
		return fire.Void
	}
	return fire.Unknown
}

// customer is the test's view of a client under fire.
type customer struct {
	load
	at   *agent
	proc *devagent.Process
	in   *os.File
	died time.Duration
}

func (a *agent) customer(l load) *customer {
	t := a.c.t
	t.Helper()
	l.Socket = a.Socket
	if l.Kind == toolClient {
		l.Tool = program(toolProgram)
		if a.c.oldPython != "" {
			l.Tool = filepath.Join(a.c.oldPrograms, toolProgram)
		}
	}
	text, err := json.Marshal(l)
	must(t, err)
	s := spawn{path: self, args: []string{string(text)}, part: partClient}
	if l.Kind == pythonClient {
		s.path, s.args = pythonProgram(t), []string{"-B", filepath.Join("testdata", "client.py"), string(text)}
		if a.c.oldPython != "" {
			s.env = []string{"PYTHONPATH=" + a.c.oldPython}
		}
	}
	theirs, in, err := os.Pipe()
	must(t, err)
	x := &customer{load: l, at: a, in: in, died: fire.Never}
	s.in = theirs
	x.proc = start(t, s)
	must(t, theirs.Close())
	return x
}

// kill kills the client. Its locks must be free soon after that.
func (x *customer) kill() {
	x.died = clock()
	x.proc.Stop(unix.SIGKILL)
	_ = x.in.Close()
}

// leave asks the client to end, and waits for its end.
func (x *customer) leave() {
	_ = x.in.Close()
	if !x.proc.Exits(patience) {
		x.at.c.t.Errorf("client %s has not ended %s after it was asked to", x.Name, patience)
		x.proc.Stop(unix.SIGQUIT) // makes it print where it hangs
	}
}

// history reads the logs of the clients.
func history(customers []*customer) (*fire.History, error) {
	h := &fire.History{}
	for _, x := range customers {
		text, err := os.ReadFile(x.Log)
		if err != nil && !errors.Is(err, os.ErrNotExist) { // no log: it was killed before it had written anything
			return nil, err
		}
		if err := h.Add(x.Name, text, x.died); err != nil {
			return nil, err
		}
	}
	return h, nil
}
