package raftlock

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"log/slog"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/raftlock/raftlock/internal/errortext"
	"github.com/raftlock/raftlock/sdk/go/internal/logqueue"
)

const (
	// TTLMin is the shortest TTL that a session can have.
	TTLMin = 200 * time.Millisecond
	// TTLMax is the longest TTL that a session can have.
	TTLMax = 24 * time.Hour
	// HoldAtLeastMax is the longest minimum time of a lock: a year.
	HoldAtLeastMax = 366 * 24 * time.Hour
	// DefaultTTL is long enough for locks to survive a leader's crash: an election takes
	// up to 3 s.
	DefaultTTL = 10 * time.Second
	// DefaultGrace is the grace if WithGrace is not given.
	DefaultGrace = 5 * time.Second
	// DefaultSocket is the path on which a host's agent listens.
	DefaultSocket = "/run/raftlock.sock"

	// ttlOption names the parameter of WithTTL in errors.
	ttlOption = "WithTTL: the TTL"
)

type config struct {
	socket string
	// fallbacks are the default paths that are tried while socket does not exist.
	fallbacks []string
	dialer    func(context.Context) (Stream, error)
	clock     func() time.Duration
	// noClock says why this system has no clock to share with an agent, or is nil.
	noClock error
	ttl     time.Duration
	grace   time.Duration
	rand    io.Reader
	log     *slog.Logger
	// lines takes what the SDK's own goroutines log. A client shares it with its own session and its members.
	lines  *logqueue.Queue
	getpid func() int
	// tracers is nil for the global provider.
	tracers trace.TracerProvider

	program     string
	leaseOnExit bool
	// listPart limits the entries of one Reconcile message. Only tests override listPartMax.
	listPart int
}

// Option changes a default of NewClient or NewSession. If it is given to Client.Session,
// it applies to that session only. A nil logger, clock, dialer or reader means the default.
type Option func(*config)

// Socket returns the path of the agent's socket. If the environment variable
// RAFTLOCK_SOCKET is set, it names the path. Otherwise the path is DefaultSocket, or
// /run/raftlock/raftlock.sock (the path in a pod) if only that one exists. On macOS it is the
// socket of "make run", ~/.local/state/raftlock-dev/raftlock.sock.
func Socket() string {
	if named := os.Getenv("RAFTLOCK_SOCKET"); named != "" {
		return SocketPath(named)
	}
	return firstExisting(usualSockets()...)
}

// SocketPath converts a Unix socket address, as other tools write it, to a path: for
// unix:///run/raftlock.sock it returns /run/raftlock.sock. A plain path is returned unchanged.
func SocketPath(address string) string {
	path, found := strings.CutPrefix(address, "unix:")
	if !found {
		return address
	}
	return strings.TrimPrefix(path, "//")
}

// firstExisting returns the first path at which a file exists. If there is none, it
// returns the first path.
func firstExisting(places ...string) string {
	for _, place := range places {
		if exists(place) {
			return place
		}
	}
	return places[0]
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// WithSocket sets the path of the agent's socket, or its address
// (unix:///run/raftlock.sock). Default: Socket(). Without RAFTLOCK_SOCKET, the client also finds
// an agent that starts later on the other default path.
func WithSocket(path string) Option {
	path = strings.Clone(path)
	return func(c *config) { c.socket, c.fallbacks = SocketPath(path), nil }
}

// WithDialer replaces the socket: the streams of sessions and members are made by dial.
// The context given to dial lives as long as the session, and the stream may depend on
// it. dial must return when that context ends. Reads and requests without a session need
// a socket, so with a dialer they fail with ErrInvalid.
func WithDialer(dial func(context.Context) (Stream, error)) Option {
	return func(c *config) { c.dialer = dial }
}

// WithClock replaces CLOCK_BOOTTIME. The agent must use the same clock. The clock must
// never step back or block, and must be safe to call from any goroutine.
func WithClock(clock func() time.Duration) Option {
	return func(c *config) { c.clock, c.noClock = clock, nil }
}

// WithTTL sets the session's TTL: how long its locks stay held after the agent or the process stops
// sending heartbeats. The default is DefaultTTL, the range TTLMin to 24 hours. If the TTL is
// shorter than an election (up to 3 s), locks do not survive a leader's crash.
func WithTTL(ttl time.Duration) Option { return func(c *config) { c.ttl = ttl } }

// WithGrace sets how long Close and Election.Resign wait for the work of Do and Election.Run to return. After
// that, the work's handle is invalid, but its lock stays taken until it returns. Within the same time, Close also waits
// for the Unlock of other handles, and then frees their locks. The default is DefaultGrace. With 0 they do not wait.
func WithGrace(grace time.Duration) Option { return func(c *config) { c.grace = grace } }

// WithLeaseOnExit keeps the session's locks held after the process exits, until the
// session's lease runs out. That takes up to one TTL, and the next holder has to wait as
// long.
//
// By default the session ends as soon as the process exits, and its locks are free
// milliseconds later. But work that the dead process started may still be in flight: a running
// query, a request in a proxy, or a child process. Its writes may arrive after the next holder has
// begun. Waiting for the lease gives such work time to finish.
//
// With or without this option, only the fencing token distinguishes late writes from new ones, and
// only if the other system checks it. Close still ends the session at once.
func WithLeaseOnExit() Option { return func(c *config) { c.leaseOnExit = true } }

// WithProgramName sets the name by which reads and traces show this program as a holder or waiter, such as
// "checkout". The default is the environment variable OTEL_SERVICE_NAME, else service.name in
// OTEL_RESOURCE_ATTRIBUTES, else the base name of the program's file.
// An empty name hides it. The name decides no access. The agent drops what is not printable,
// and cuts the rest to 64 bytes.
func WithProgramName(name string) Option {
	name = strings.Clone(name)
	return func(c *config) { c.program = name }
}

// defaultProgramName does not use os.Args[0], which a parent can set to a whole command line.
func defaultProgramName() string {
	if name := cmp.Or(os.Getenv("OTEL_SERVICE_NAME"), serviceAttribute()); name != "" {
		return name
	}
	path, err := os.Executable()
	if err != nil {
		return ""
	}
	return filepath.Base(path)
}

// serviceAttribute returns the last service.name in OTEL_RESOURCE_ATTRIBUTES. A wrong escape leaves it undecoded.
func serviceAttribute() (name string) {
	for pair := range strings.SplitSeq(os.Getenv("OTEL_RESOURCE_ATTRIBUTES"), ",") {
		if key, value, ok := strings.Cut(pair, "="); ok && strings.TrimSpace(key) == "service.name" {
			name = strings.TrimSpace(value)
		}
	}
	decoded, _ := url.PathUnescape(name) // empty after an error
	return cmp.Or(decoded, name)
}

// WithRand replaces crypto/rand as the source of session ids, secrets and jitter. r must never give
// two sessions the same bytes.
func WithRand(r io.Reader) Option { return func(c *config) { c.rand = r } }

// noLog is the logger if WithLogger was not given.
var noLog = slog.New(slog.DiscardHandler)

// WithLogger sets the logger for broken streams (level Debug), and for lost locks, long waits for a
// lock that the same session holds, and sessions that were closed without an answer (Warn). By default,
// a client's own session (Client.Lock) and all elections log to slog.Default(), and other sessions log
// only a duration that lacks its unit, and a lock for which Close has waited in vain.
//
// A logger that blocks delays no renewal and no deadline. Close waits up to a second for its last lines.
func WithLogger(log *slog.Logger) Option { return func(c *config) { c.log = log } }

func defaults() config {
	c := config{
		ttl:    DefaultTTL,
		grace:  DefaultGrace,
		getpid: os.Getpid,

		program:  defaultProgramName(),
		listPart: listPartMax,
	}
	if os.Getenv("RAFTLOCK_SOCKET") != "" {
		c.socket = Socket()
	} else {
		c.searchIn(usualSockets())
	}
	return c
}

// searchIn makes each dial choose among these paths. A second socket that exists already is left out: it
// belongs to another agent, to which a restart of the first must not move the client.
func (c *config) searchIn(places []string) {
	c.fallbacks = slices.DeleteFunc(slices.Clone(places), exists)
	c.socket = firstExisting(places...)
}

// socketNow returns the path to dial.
func (c *config) socketNow() string {
	if len(c.fallbacks) == 0 {
		return c.socket
	}
	return firstExisting(append([]string{c.socket}, c.fallbacks...)...)
}

func (c config) apply(opts []Option) (config, error) {
	for i, o := range opts {
		if o == nil {
			return c, invalid("option %d is nil", i+1)
		}
		o(&c)
	}
	if c.ttl < TTLMin { // Client.Session checks the maximum, which only matters to sessions
		return c, checkTTL(ttlOption, c.ttl)
	}
	if c.grace < 0 {
		return c, invalid("WithGrace: the grace must not be negative, got %v", c.grace)
	}
	if err := checkUnit("WithGrace: a grace other than 0", c.grace); err != nil {
		return c, err
	}
	if c.dialer == nil && (c.socket == "" || len(c.socket) > socketPathMax) {
		return c, invalid("the socket path must have 1 to %d bytes, got %s (%d bytes)", socketPathMax, errortext.Quote(c.socket), len(c.socket))
	}
	if c.rand == nil {
		c.rand = rand.Reader
	}
	if c.log == nil {
		c.log = noLog
	}
	c.lines = new(logqueue.Queue)
	if c.clock == nil {
		if c.clock, c.noClock = hostClock(); c.noClock != nil {
			c.clock = processClock()
		}
	}
	return c, nil
}

// processClock returns a clock that only this process reads. It is enough for reads and for requests
// without a session, but not for sessions.
func processClock() func() time.Duration {
	start := time.Now()
	return func() time.Duration { return time.Since(start) }
}

// logger returns the logger of WithLogger, or else slog.Default().
func (c *config) logger() *slog.Logger {
	if c.log == noLog {
		return slog.Default()
	}
	return c.log
}

// where names the agent in error messages.
func (c *config) where() string {
	if c.dialer != nil {
		return "the agent"
	}
	return fmt.Sprintf("the agent at %s", c.socketNow())
}

// dial opens a stream to the agent.
func (c *config) dial(ctx context.Context) (Stream, error) {
	if c.dialer != nil {
		return c.dialer(ctx)
	}
	return dialSocket(ctx, c.socketNow())
}
