package raftlock

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"sync"
	"time"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
)

// notFoundGrace is the minimum time for which a member retries after NOT_FOUND. A restarted agent
// does not know the session until the process that opened it has resumed it, which an election may
// delay.
const notFoundGrace = 5 * time.Second

// Member is this process's membership in a session that another process opened. If the opening
// process exits, the members' heartbeats keep the session alive. A member holds no locks, cannot
// see the session's locks, and cannot end the session. All methods are safe from any goroutine.
type Member struct {
	cfg  config
	pass Pass
	log  *slog.Logger
	pid  int

	joined     chan struct{} // closed by the first Attached
	done       chan struct{} // closed by finish
	wakeSender chan struct{} // heartbeats begin, or the next one is due sooner; capacity 1
	stop       context.CancelFunc
	goroutines sync.WaitGroup

	mu            sync.Mutex // guards everything below; never held while something blocks
	stream        uint64     // number of the current or last stream
	attached      bool       // Join was accepted on this stream
	joinedOnce    bool       // joined is closed
	attempt       int        // dials since the last Attached
	connected     bool       // there is a stream
	downErr       error      // why there is no stream
	reach         raftlockv1.Reason
	ttl           time.Duration
	joinTime      time.Duration // the clock when Join was sent
	lastHeartbeat time.Duration
	// notFoundSince is when the agent first answered NOT_FOUND, or 0 if it has not since the last
	// successful Join.
	notFoundSince time.Duration
	err           error
}

// Join adds this process to a session of this host, through the agent to which the
// session is attached. It returns when the cluster has applied that, and waits for the
// agent and the cluster until ctx ends. It is safe to repeat: a process counts only once.
//
// A process may join and then exec another program. It stays a member until it exits, because the
// agent watches the process, not the connection. But the new program sends no heartbeats, so if the
// opening process dies, the session lasts only until its lease expires. The same happens before
// Linux 5.3, where the agent cannot detect that the opening process died.
//
// Errors: ErrNotFound (the agent does not know the session), ErrSessionEnded, ErrDenied
// (the secret is wrong), ErrLimit, ErrClock, and ctx's, which is also ErrNoQuorum or
// ErrNoLeader if the agent reported that.
func (c *Client) Join(ctx context.Context, pass Pass) (*Member, error) {
	if c.cfg.noClock != nil {
		return nil, fmt.Errorf("join session %s: %w", pass.Session(), c.cfg.noClock)
	}
	m := &Member{
		cfg: c.cfg, pass: pass, pid: c.cfg.getpid(), log: c.cfg.log.With("session", pass.Session()),
		joined: make(chan struct{}), done: make(chan struct{}), wakeSender: make(chan struct{}, 1),
	}
	running, stop := context.WithCancel(context.WithoutCancel(ctx))
	m.stop = stop
	m.goroutines.Go(func() { m.run(running) })
	if err := m.awaitJoin(ctx); err != nil {
		m.Close()
		return nil, fmt.Errorf("join session %s at %s: %w", pass.Session(), c.cfg.where(), err)
	}
	return m, nil
}

func (m *Member) awaitJoin(ctx context.Context) error {
	select {
	case <-m.joined:
		return nil
	case <-m.done:
		return m.Err()
	case <-ctx.Done():
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	cause := ctx.Err()
	switch {
	case m.downErr == nil:
	case m.connected && isOutdated(m.downErr, m.reach):
		cause = &errorThatAlsoMatches{error: cause, also: m.downErr}
	default:
		cause = fmt.Errorf("%w: %w%s", cause, m.downErr, deadSocketHint(m.downErr))
	}
	applied := AppliedUnknown
	if m.stream == 0 {
		applied = AppliedNo
	}
	return cancelledError(m.reach, applied, cause)
}

// Close ends the member's connection and waits for its goroutines. It does not change the
// session: the process belongs to it until the process exits. Safe to repeat.
func (m *Member) Close() {
	if m.cfg.getpid() != m.pid {
		return
	}
	m.finish(ErrClosed)
	m.goroutines.Wait()
	m.cfg.lines.Flush()
}

// Done is closed when the session has ended, when the member was closed, or when this
// process has joined the session again with another Join. A disconnected member learns of the
// session's end only after it reconnects.
func (m *Member) Done() <-chan struct{} { return m.done }

// Err returns why Done is closed, or nil if it is not. After Close that is ErrClosed,
// after another Join ErrSuperseded. Every other error also matches ErrSessionEnded.
func (m *Member) Err() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.err
}

func (m *Member) finish(err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.finishLocked(err)
}

func (m *Member) finishLocked(err error) {
	if m.err != nil {
		return
	}
	m.err = err
	close(m.done)
	m.stop()
}

// run keeps one stream to the agent open, as a session does.
func (m *Member) run(ctx context.Context) {
	for ctx.Err() == nil {
		st, err := m.cfg.dial(ctx)
		if err == nil {
			err = useStream(ctx, st, m.read, m.transmit)
		}
		if ctx.Err() != nil {
			return
		}
		if errors.Is(err, fs.ErrPermission) && !m.hasJoined() {
			m.finish(err) // this user may not open the socket
			return
		}
		pause := m.streamClosed(err)
		m.cfg.lines.Debug(m.log, "member's stream broken", "error", err, "pause", pause)
		select {
		case <-time.After(pause):
		case <-ctx.Done():
		}
	}
}

func (m *Member) hasJoined() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.joinedOnce
}

func (m *Member) streamClosed(err error) time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.connected, m.attached, m.downErr = false, false, err
	ttl := m.ttl
	if ttl == 0 {
		ttl = DefaultTTL
	}
	pause := m.cfg.redialPause(ttl, m.attempt)
	m.attempt++
	return pause
}

// transmit joins the session, then sends heartbeats.
func (m *Member) transmit(ctx context.Context, st Stream, read <-chan struct{}) error {
	if err := m.join(st); err != nil {
		return err
	}
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		pause := m.untilHeartbeat()
		if pause <= 0 {
			if err := m.sendHeartbeat(st); err != nil {
				return err
			}
			continue
		}
		timer.Reset(pause)
		select {
		case <-m.wakeSender:
		case <-timer.C:
		case <-read:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (m *Member) join(st Stream) error {
	m.mu.Lock()
	m.stream++
	m.connected, m.attached, m.reach = true, false, raftlockv1.Reason_REASON_UNSPECIFIED
	m.joinTime = m.cfg.clock()
	m.lastHeartbeat = m.joinTime
	join := &raftlockv1.Join{Session: m.pass.id[:], Secret: m.pass.secret[:], ClockNanos: uint64(m.joinTime), ProcessKey: processKey()}
	m.mu.Unlock()
	if err := st.Send(&message{Request: &raftlockv1.SessionRequest_Join{Join: join}}); err != nil {
		return fmt.Errorf("send: %w", err)
	}
	return nil
}

func (m *Member) untilHeartbeat() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.attached {
		return time.Hour
	}
	return m.lastHeartbeat + m.ttl/heartbeatsPerTTL - m.cfg.clock()
}

func (m *Member) sendHeartbeat(st Stream) error {
	m.mu.Lock()
	m.lastHeartbeat = m.cfg.clock()
	beat := &raftlockv1.Beat{ClockNanos: uint64(m.lastHeartbeat)}
	m.mu.Unlock()
	if err := st.Send(&message{Request: &raftlockv1.SessionRequest_Beat{Beat: beat}}); err != nil {
		return fmt.Errorf("send: %w", err)
	}
	return nil
}

func (m *Member) read(st Stream) error {
	for {
		resp, err := st.Recv()
		if err != nil {
			return fmt.Errorf("receive: %w", err)
		}
		if err := m.receive(resp); err != nil {
			return err
		}
	}
}

// receive handles one response. It ignores what does not concern a member. If it returns
// an error, the stream can no longer be used.
func (m *Member) receive(resp *raftlockv1.SessionResponse) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch r := resp.Response.(type) {
	case *raftlockv1.SessionResponse_Attached:
		return m.handleAttached(r.Attached)
	case *raftlockv1.SessionResponse_Reach:
		m.reach = r.Reach.GetReason()
	case *raftlockv1.SessionResponse_Ended:
		err := endReasonError(r.Ended.GetReason())
		if err.Reason == raftlockv1.Reason_REASON_SUPERSEDED {
			// The session lives on: another stream of this process has taken over.
			m.finishLocked(err)
			return m.err
		}
		return m.endMembership(err)
	}
	return nil
}

// handleAttached handles the answer to Join. The agent sends Attached again when the TTL changes.
func (m *Member) handleAttached(a *raftlockv1.Attached) error {
	if a.GetReason() != raftlockv1.Reason_REASON_OK {
		return m.notAttached(a)
	}
	if err := checkAgentClock(a, m.joinTime, m.cfg.clock()); err != nil && !m.attached {
		return m.endMembership(err)
	}
	m.ttl = max(toDuration(a.GetTtlNanos()), TTLMin)
	m.attached, m.attempt, m.downErr, m.notFoundSince = true, 0, nil, 0
	if !m.joinedOnce {
		m.joinedOnce = true
		close(m.joined)
	}
	signal(m.wakeSender)
	return nil
}

// notAttached handles a refusal. If the reason is temporary, the member retries on a new stream.
// Any other reason is final.
func (m *Member) notAttached(a *raftlockv1.Attached) error {
	err := error(refused(a.GetReason(), a.GetDetail()))
	switch a.GetReason() {
	case raftlockv1.Reason_REASON_NO_LEADER, raftlockv1.Reason_REASON_NO_QUORUM,
		raftlockv1.Reason_REASON_QUEUE_FULL, raftlockv1.Reason_REASON_RATE_LIMITED,
		raftlockv1.Reason_REASON_UNSPECIFIED:
		return err
	case raftlockv1.Reason_REASON_NOT_FOUND:
		if now := m.cfg.clock(); m.notFoundSince == 0 {
			m.notFoundSince = now
			return err
		} else if now < m.notFoundSince+max(notFoundGrace, 2*m.ttl) {
			return err
		}
	}
	return m.endMembership(err)
}

// endMembership ends the member. If the member had joined successfully before, the error also
// matches ErrSessionEnded.
func (m *Member) endMembership(err error) error {
	if m.joinedOnce {
		err = sessionEndedError(err)
	}
	m.finishLocked(err)
	return err
}
