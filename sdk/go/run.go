package raftlock

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
)

const (
	redialMin = 10 * time.Millisecond
	// redialMax is short, because an agent can restart in less than a second, and dialling a Unix
	// socket is cheap.
	redialMax = 250 * time.Millisecond
)

// run keeps one stream to the agent open until the session has ended.
func (s *Session) run(ctx context.Context) {
	for warned := false; ctx.Err() == nil; {
		st, err := s.cfg.dial(ctx)
		if err == nil {
			err = useStream(ctx, &sessionStream{Stream: st, session: s}, s.read, s.transmit)
		}
		if ctx.Err() != nil {
			return
		}
		pause := s.streamClosed(err)
		if s.finishIfDenied(err) {
			return
		}
		if !warned && status.Code(err) == codes.Unimplemented { // unlike an outage, this does not pass
			warned = true
			s.cfg.lines.Warn(s.log, "cannot open a session", "error", err)
		}
		s.cfg.lines.Debug(s.log, "session stream broken", "error", err, "pause", pause)
		select {
		case <-time.After(pause):
		case <-ctx.Done():
		}
	}
}

// streamClosed stores why there is no stream, and returns how long to wait before the
// next dial.
func (s *Session) streamClosed(err error) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.phase, s.queue, s.named = phaseDown, nil, nil
	s.downErr = err
	s.noteObstacle()
	pause := s.cfg.redialPause(s.ttls.low(), s.attempt)
	s.attempt++
	return pause
}

// finishIfDenied ends the session if the dial failed with a permission error, and reports whether
// it did. A session that was connected before keeps retrying until its holder deadline, in case an
// operator fixes the socket's permissions.
func (s *Session) finishIfDenied(dial error) bool {
	if !errors.Is(dial, fs.ErrPermission) {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.attachedOnce && s.cfg.clock() < s.deadline {
		return false
	}
	s.finishLocked(dial)
	return true
}

// redialPause returns the backoff before the next dial. It is at most one heartbeat interval, so
// that the session reconnects before its lease expires.
func (c *config) redialPause(ttl time.Duration, attempt int) time.Duration {
	upper := max(redialMin, min(redialMax, ttl/heartbeatsPerTTL))
	if attempt < 7 {
		upper = min(upper, redialMin<<attempt)
	}
	return redialMin + c.jitter(upper-redialMin)
}

// jitter returns a random duration from 0 to upper, both included.
func (c *config) jitter(upper time.Duration) time.Duration {
	var b [8]byte
	if _, err := io.ReadFull(c.rand, b[:]); err != nil {
		return upper
	}
	return time.Duration(binary.LittleEndian.Uint64(b[:]) % uint64(upper+1))
}

// useStream runs transmit in this goroutine and read in another one, until the stream
// breaks or ctx ends. It closes st, and waits for read and transmit to return. When read ends, the
// channel given to transmit is closed, and transmit then returns nil.
func useStream(ctx context.Context, st Stream, read func(Stream) error,
	transmit func(context.Context, Stream, <-chan struct{}) error) error {
	var readErr error
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		readErr = read(st)
		// Closing the stream also unblocks a pending Send.
		_ = st.Close()
	}()
	unhook := context.AfterFunc(ctx, func() { _ = st.Close() })
	err := transmit(ctx, st, ended)
	unhook()
	_ = st.Close()
	<-ended
	if err == nil || readErr != nil {
		err = readErr
	}
	return err
}

// transmit sends the first request of the stream, then whatever is queued, and the
// heartbeats. It returns nil if the reader has ended.
func (s *Session) transmit(ctx context.Context, st Stream, read <-chan struct{}) error {
	if err := s.send(st, s.attachMessage()); err != nil {
		return err
	}
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		msg, pause, more := s.nextMessage()
		timer.Reset(pause) // before Send, which may take long
		if msg != nil {
			if err := s.send(st, msg); err != nil {
				return err
			}
		}
		if more {
			continue
		}
		select {
		case <-s.wakeSender:
		case <-timer.C:
		case <-read:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// nextMessage returns what to send now: a heartbeat if one is due, otherwise the oldest queued
// request that is not cancelled or answered, or nil if there is none. It also returns the time
// until the next heartbeat, and whether there is more to send at once.
func (s *Session) nextMessage() (msg *message, due time.Duration, more bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	due = s.lastHeartbeat + s.heartbeatInterval() - s.cfg.clock()
	if due <= 0 {
		return s.withAcks(&message{Request: &raftlockv1.SessionRequest_Beat{Beat: &raftlockv1.Beat{}}}), 0, true
	}
	for len(s.queue) > 0 && (len(s.inFlight) < inFlightMax || s.closing) {
		o := s.queue[0]
		s.queue = s.queue[1:]
		if o.request != nil {
			if s.unanswered[o.request.seq] != o.request {
				continue // cancelled, or answered by a reconcile
			}
			o.request.sent = true
			s.inFlight[o.request.seq] = struct{}{}
		}
		if g := o.giveBack; g != nil && s.giveBacks[g.seq] != nil {
			s.inFlight[g.seq] = struct{}{}
		}
		return s.withAcks(&message{Trace: o.message.Trace, Request: o.message.Request}), due, len(s.queue) > 0
	}
	return nil, due, false
}

// withAcks adds the acknowledgements, which every request carries. The clock reading is
// added later, by send.
func (s *Session) withAcks(msg *message) *message {
	frequent := msg.GetAcquire() != nil || msg.GetTake() != nil || msg.GetCancel() != nil || msg.GetRelease() != nil
	msg.AckMark, msg.AckAbove = s.acks.forMessage(frequent)
	return msg
}

// read handles responses until the stream breaks, or until a response means that the
// stream can no longer be used.
func (s *Session) read(st Stream) error {
	for {
		resp, err := st.Recv()
		if err != nil {
			return fmt.Errorf("receive: %w", err)
		}
		if err := s.receive(resp); err != nil {
			return err
		}
	}
}
