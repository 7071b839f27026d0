package runner

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/raftlock/raftlock/api/health"
	"github.com/raftlock/raftlock/cmd/internal/console"
	"github.com/raftlock/raftlock/internal/briefstatus"
	"github.com/raftlock/raftlock/internal/errortext"
	"github.com/raftlock/raftlock/internal/finding"
	"github.com/raftlock/raftlock/internal/sleep"
	"github.com/raftlock/raftlock/internal/trylimit"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

const (
	// obstacleAfter is how long a run waits before it checks the agent and cluster for a problem.
	// Most elections are over by then.
	obstacleAfter = 2 * time.Second
	// obstacleConfirm is the delay before a problem is checked again. It is reported only if it is still
	// there.
	obstacleConfirm = time.Second
	// obstacleEvery is the interval between checks while there is no problem. It is long because many
	// runs may be waiting.
	obstacleEvery = 10 * time.Second
	// obstacleAgain is the minimum interval between two messages.
	obstacleAgain = 30 * time.Second
	// obstacleTimeout limits one check. An agent without a leader responds within this time.
	obstacleTimeout = 3 * time.Second
	// readyTimeout is the part of obstacleTimeout that /readyz may take.
	readyTimeout = 500 * time.Millisecond
	// holderLookupTimeout limits the time to find the holder after the wait has ended.
	holderLookupTimeout = 500 * time.Millisecond
)

// A waiting run prints the lock's holder after noticeAfter on a terminal. In a log it waits for
// logNoticeAfter, so that only long waits, such as jobs piling up, are recorded.
const (
	noticeAfter    = 400 * time.Millisecond
	logNoticeAfter = 10 * time.Second
)

// Waiting reports why a wait for a lock has not ended yet.
type Waiting struct {
	Client *raftlock.Client
	Socket func() string // the path that Client dials now
	Lock   string
	Terms  Terms
	Log    *console.Log
	// Admitted reports whether the agent has accepted the caller. A drain is then no obstacle.
	Admitted func() bool
}

func (r *run) waiting() Waiting {
	return Waiting{
		Client: r.client, Socket: r.cfg.socket, Lock: r.cfg.Lock, Terms: r.cfg.Terms, Log: r.log, Admitted: r.admitted.Load,
	}
}

// Report prints the lock's holder and any agent or cluster problem until ctx ends. The caller must
// cancel ctx when the wait ends.
func (w Waiting) Report(ctx context.Context) {
	var both sync.WaitGroup
	both.Go(func() {
		reportHolder(ctx, w.Log, w.Terms, func(ctx context.Context) (raftlock.LockInfo, error) {
			return w.Client.Get(ctx, w.Lock, raftlock.Stale(), raftlock.WithPeople())
		})
	})
	both.Go(func() { w.watchObstacle(ctx) })
	both.Wait()
}

// reportHolder prints once who holds the lock that this run waits for. At a terminal it
// does so soon. In a log it does so only if the wait is unusually long.
func reportHolder(ctx context.Context, to *console.Log, terms Terms, get func(context.Context) (raftlock.LockInfo, error)) {
	pause := logNoticeAfter
	if to.Terminal {
		pause = noticeAfter
	}
	for sleep.For(ctx, pause) {
		reading, cancel := context.WithTimeout(ctx, time.Second)
		info, err := get(reading)
		cancel()
		if err == nil && info.Held && ctx.Err() == nil {
			how := "held by " + holderOf(info)
			if why := cmp.Or(console.KeptText(info), BlockedText(info, terms)); why != "" {
				how = fmt.Sprintf("%s, %d in the queue", why, info.Waiters)
			}
			printMessage(to, "waiting for %q: %s", info.Name, how)
			return
		}
		pause = logNoticeAfter // watchObstacle reports everything else
	}
}

// watchObstacle periodically prints any agent or cluster problem that delays the lock, until ctx
// ends.
func (w Waiting) watchObstacle(ctx context.Context) {
	seen := false
	for pause := obstacleAfter; sleep.For(ctx, pause); {
		what := w.obstacle(ctx)
		switch {
		case what == "":
			seen, pause = false, obstacleEvery
		case ctx.Err() != nil:
			return
		case !seen:
			seen, pause = true, obstacleConfirm
		default:
			pause = obstacleAgain
			printMessage(w.Log, "still waiting for %q: %s", w.Lock, what)
		}
	}
}

// obstacle returns why the cluster does not answer, as far as the agent knows. It returns
// "" if there is no problem, or none that can be named.
func (w Waiting) obstacle(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(ctx, obstacleTimeout)
	defer cancel()
	nobody := "no agent answers on " + w.Socket()
	// Dial first to detect a missing agent at once. The SDK client would retry until the timeout.
	conn, err := new(net.Dialer).DialContext(ctx, "unix", w.Socket())
	if console.IsDeadSocket(w.Socket(), err) {
		return nobody + ": " + errortext.DeadSocket
	} else if err != nil {
		return nobody
	}
	if isReady(ctx, conn) { // even a brief status makes the leader confirm its quorum, and many runs may wait
		return ""
	}
	s, err := w.Client.Status(briefstatus.Ask(ctx))
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return nobody
	case errortext.IsAdminSocket(err):
		return w.Socket() + ": " + errortext.AdminSocket
	case errors.Is(err, raftlock.ErrRateLimited), errors.Is(err, raftlock.ErrUnnamed):
		return err.Error()
	case err != nil:
		return ""
	case s.Conditions.Has(health.NoCluster, health.NoQuorum, health.NoLeader):
		return s.Summary + "; see raftlock status"
	case s.Draining && !w.Admitted():
		return errortext.Drained
	}
	return ""
}

// isReady asks for /readyz, which costs the leader nothing, and closes conn. It returns false after any error.
func isReady(ctx context.Context, conn net.Conn) bool {
	defer conn.Close()
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	_, err := io.WriteString(conn, "GET /readyz HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")
	if err != nil {
		return false
	}
	answer, _ := io.ReadAll(io.LimitReader(conn, 4<<10))
	return bytes.HasPrefix(answer, []byte("HTTP/1.1 200 "))
}

// heldError is the error of a wait that ended while somebody else held the lock.
type heldError string

func (e heldError) Error() string { return string(e) }

func (e heldError) Is(target error) bool { return target == raftlock.ErrHeld }

// overdue returns the error for a wait that timed out, with the cause. It is an ErrHeld if somebody
// else held the lock.
func (r *run) overdue(err error) error {
	const next = "; the command was not started; look at raftlock status"
	text := fmt.Sprintf("still waiting after %v", r.cfg.Wait)
	if r.cfg.Try {
		text = fmt.Sprintf("no answer for %v", r.cfg.Answer)
	}
	if limit, _ := r.cfg.tryLimit(); r.reachedTryLimit() {
		text = fmt.Sprintf("no answer for %v, the limit of a try with this minimum time", limit)
	}
	switch {
	case errors.Is(err, raftlock.ErrNoQuorum):
		return fmt.Errorf("%s: %s%s", text, finding.NoQuorum.Text, next)
	case errors.Is(err, raftlock.ErrNoLeader):
		return fmt.Errorf("%s: %s%s", text, finding.NoLeader.Text, next)
	case errors.Is(err, raftlock.ErrDrained):
		return errors.New(text + ": " + errortext.Drained + next)
	case errors.Is(err, raftlock.ErrQueueFull):
		return errors.New(text + ": the agent accepts no new locks now, because it is being drained or is overloaded" + next)
	}
	ctx, cancel := context.WithTimeout(context.Background(), holderLookupTimeout) // the wait's context has ended
	defer cancel()
	info, looking := r.client.Get(ctx, r.cfg.Lock, raftlock.Stale(), raftlock.WithPeople())
	switch {
	case errors.Is(err, raftlock.ErrRateLimited): // the agent refuses connections
		if errors.Is(looking, raftlock.ErrRateLimited) {
			err = looking // the same reason, without the session's details
		}
		return fmt.Errorf("%s, so the command was not started: %w", text, err)
	case errors.Is(err, raftlock.ErrHeld) && (looking != nil || !info.Held): // only the first try saw the lock held
		return heldError(fmt.Sprintf("still held after %v; the command was not started", r.cfg.Wait))
	case errortext.IsAdminSocket(err), errortext.IsAdminSocket(looking):
		return fmt.Errorf("%s: %s: %s; the command was not started", text, r.cfg.socket(), errortext.AdminSocket)
	case errors.Is(looking, raftlock.ErrUnnamed):
		return fmt.Errorf("%s: %w%s", text, looking, next)
	case looking != nil && errors.Is(looking, context.DeadlineExceeded):
		return fmt.Errorf("%s: no agent answers on %s%s", text, r.cfg.socket(), next)
	case looking == nil && !r.cfg.Try && console.KeptText(info) != "":
		return heldError(fmt.Sprintf("%s: the lock is %s; the command was not started", text, console.KeptText(info)))
	case looking == nil && !r.cfg.Try && BlockedText(info, r.cfg.Terms) != "":
		return heldError(fmt.Sprintf("%s: %s; the command was not started", text, BlockedText(info, r.cfg.Terms)))
	case looking == nil && info.Held && !r.cfg.Try:
		return heldError(fmt.Sprintf("still held after %v by %s; the command was not started", r.cfg.Wait, holderOf(info)))
	}
	return errors.New(text + next)
}

// held adds the holder's name to the error of a failed --try. By the time somebody reads the log,
// the lock may have another holder.
func (r *run) held(err error) error {
	ctx, cancel := context.WithTimeout(context.Background(), holderLookupTimeout) // the try's context may have ended
	defer cancel()
	info, looking := r.client.Get(ctx, r.cfg.Lock, raftlock.WithPeople())
	switch kept, blocked := console.KeptText(info), BlockedText(info, r.cfg.Terms); {
	case looking != nil || !info.Held:
	case kept != "":
		err = heldError("the lock is " + kept)
	case blocked != "":
		err = heldError(blocked)
	default:
		err = fmt.Errorf("lock %q: %w by %s", r.cfg.Lock, raftlock.ErrHeld, holderOf(info))
	}
	return fmt.Errorf("%w; the command was not started", err)
}

// tryLimit returns how long a try with a minimum time may take in all, whatever Reach and Answer allow.
func (c *Config) tryLimit() (limit time.Duration, limited bool) {
	return trylimit.Of(c.Terms.AtLeast), c.Try && c.Terms.AtLeast > 0
}

// reachedTryLimit reports whether the limit of a try has passed.
func (r *run) reachedTryLimit() bool {
	limit, limited := r.cfg.tryLimit()
	return limited && time.Since(r.began) >= limit
}
