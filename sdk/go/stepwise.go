//go:build stepwise

package raftlock

import (
	"bytes"
	"context"
	"io"
	"time"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
)

// Stepwise runs a Session one step at a time, for the search in tests/sim/promise. It is no part of the API.
type Stepwise struct{ s *Session }

// NewStepwise returns a session that has not connected yet. Its id and secret are read from random.
func NewStepwise(clock func() time.Duration, ttl time.Duration, random []byte) Stepwise {
	s, err := newSession(config{clock: clock, ttl: ttl, rand: bytes.NewReader(random), log: noLog, getpid: func() int { return 1 },
		listPart: listPartMax})
	if err != nil {
		panic(err)
	}
	s.stop = func() {}
	return Stepwise{s}
}

// Attach and Flush are the steps of transmit.
func (w Stepwise) Attach(st Stream) { _ = w.s.send(st, w.s.attachMessage()) }

func (w Stepwise) Flush(st Stream) {
	for more := true; more; {
		var msg *message
		if msg, _, more = w.s.nextMessage(); msg != nil {
			_ = w.s.send(st, msg)
		}
	}
}

// Receive handles a response. A lock that it grants is returned to its caller at once.
func (w Stepwise) Receive(r *raftlockv1.SessionResponse) error {
	err := w.s.receive(r)
	for _, l := range w.s.locks {
		if l.state == lockHeld && !l.returned {
			_ = w.s.finishAcquire(context.Background(), l, false)
		}
	}
	return err
}

func (w Stepwise) StreamClosed()    { w.s.streamClosed(io.EOF) }
func (w Stepwise) CheckDeadlines()  { w.s.checkDeadlines() }
func (w Stepwise) Opened() bool     { return w.s.attachedOnce }
func (w Stepwise) Ended() bool      { return w.s.err != nil }
func (w Stepwise) SettingTTL() bool { return w.s.ttlChange != nil }

// These start the call of the same name, and do not wait for its answer.

func (w Stepwise) Lock(name string, opts ...LockOption) *Lock {
	return w.s.startAcquire(context.Background(), newLockRequest(&raftlockv1.Acquire{Lock: name}, opts), nil).lock
}

func (w Stepwise) SetTTL(ttl time.Duration) { _, _, _ = w.s.tryRequestTTL(context.Background(), ttl) }

func (w Stepwise) Convert(l *Lock, mode raftlockv1.Mode) {
	_, _ = l.startConversion(context.Background(), &conversion{mode: mode, done: make(chan struct{})})
}

// GiveUp ends the context of a call of Lock.
func (w Stepwise) GiveUp(l *Lock) {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	_ = w.s.finishAcquire(ctx, l, false)
}

// Waiting reports whether the call of Lock has not returned.
func (w Stepwise) Waiting(l *Lock) bool { return l.state == lockRequested || l.state == lockWaiting }

// Hold returns what Token and Deadline would say of a lock, but changes nothing. The token is 0 unless it is held.
func (w Stepwise) Hold(l *Lock) (seq, token uint64, deadline time.Duration) {
	if l.state != lockHeld {
		return l.seq, 0, 0
	}
	return l.seq, l.token, w.s.deadlineOf(l)
}

// Converting reports whether an upgrade or downgrade of the lock is unanswered.
func (w Stepwise) Converting(l *Lock) bool { return l.convert != nil }

// TTLs returns the range of the TTLs that the session takes for possible.
func (w Stepwise) TTLs() (low, high time.Duration) {
	return w.s.ttls.low(), max(w.s.ttls.high(), w.s.ttls.requested)
}

// Deadline returns the session's holder deadline.
func (w Stepwise) Deadline() time.Duration { return w.s.deadline }
