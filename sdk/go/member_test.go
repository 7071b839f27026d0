package raftlock

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
)

// doorman is an agent with a session that another process has opened.
type doorman struct {
	*fake
	pass Pass
}

func newDoorman(t testing.TB) *doorman {
	d := &doorman{newFake(t), somePass()}
	d.ID, d.Secret, d.TTL = d.pass.id[:], d.pass.secret[:], 9*time.Second
	return d
}

func (d *doorman) client() *Client {
	return newClient(d.t, WithDialer(d.dial), WithClock(d.host.now))
}

func (d *doorman) join() *Member {
	d.t.Helper()
	m, err := d.client().Join(d.t.Context(), d.pass)
	if err != nil {
		d.t.Fatal(err)
	}
	return m
}

func (d *doorman) joins() int { return len(d.Events()) } // nothing else happens here

// beats returns the times of the heartbeats in the log.
func (d *doorman) beats() (at []time.Duration) {
	d.With(func() {
		for _, m := range d.Log {
			if b := m.GetBeat(); b != nil {
				at = append(at, toDuration(b.ClockNanos))
			}
		}
	})
	return at
}

func TestMemberBeats(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDoorman(t)
		start := d.host.now()
		m := d.join()
		time.Sleep(3500 * time.Millisecond)
		// The session's opener has changed the TTL. The agent reports that with another
		// Attached.
		d.With(func() { d.TTL = 900 * time.Millisecond; d.Attached(d.Stream, 0, ok) })
		time.Sleep(299 * time.Millisecond)
		m.Close()
		var want []time.Duration
		for _, at := range []time.Duration{1000, 2000, 3000, 3500, 3600, 3700} {
			want = append(want, start+at*time.Millisecond)
		}
		if !slices.Equal(d.beats(), want) {
			t.Errorf("beats at %v, want %v", d.beats(), want)
		}
		if d.joins() != 1 {
			t.Errorf("%d joins", d.joins())
		}
	})
}

func TestMemberJoinsAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDoorman(t)
		m := d.join()
		for range 3 {
			d.With(func() { d.Away = true })
			d.BreakStream()
			time.Sleep(20 * time.Second)
			d.With(func() { d.Away = false; d.Log = nil })
			time.Sleep(3 * time.Second)
			if beats := len(d.beats()); beats < 2 {
				t.Errorf("%d beats after a join", beats)
			}
		}
		select {
		case <-m.Done():
			t.Errorf("over: %v", m.Err())
		default:
		}
		m.Close()
		if d.joins() != 4 {
			t.Errorf("%d joins", d.joins())
		}
	})
}

func TestAnswersToJoin(t *testing.T) {
	for _, c := range []struct {
		reason raftlockv1.Reason
		want   error
	}{
		{ok, nil},
		{raftlockv1.Reason_REASON_NO_LEADER, nil},
		{raftlockv1.Reason_REASON_NO_QUORUM, nil},
		{raftlockv1.Reason_REASON_QUEUE_FULL, nil},
		{raftlockv1.Reason_REASON_RATE_LIMITED, nil},
		{raftlockv1.Reason_REASON_NOT_FOUND, nil},
		{raftlockv1.Reason_REASON_SESSION_ENDED, ErrSessionEnded},
		{raftlockv1.Reason_REASON_DENIED, ErrDenied},
		{raftlockv1.Reason_REASON_LIMIT, ErrLimit},
		{raftlockv1.Reason_REASON_INVALID, ErrInvalid},
	} {
		t.Run(c.reason.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := newDoorman(t)
				d.JoinAnswers = []raftlockv1.Reason{c.reason}
				m, err := d.client().Join(t.Context(), d.pass)
				if !errors.Is(err, c.want) {
					t.Fatalf("%v", err)
				}
				if err == nil {
					m.Close()
					if !errors.Is(m.Err(), ErrClosed) {
						t.Errorf("closed: %v", m.Err())
					}
				}
				for _, st := range d.Streams {
					<-st.Closed // no stream is left open
				}
			})
		})
	}
}

func TestJoinOfAnUnknownSessionEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDoorman(t)
		d.JoinAnswers = slices.Repeat([]raftlockv1.Reason{raftlockv1.Reason_REASON_NOT_FOUND}, 1000)
		start := time.Now()
		_, err := d.client().Join(t.Context(), d.pass)
		if !errors.Is(err, ErrNotFound) {
			t.Errorf("%v", err)
		}
		if took := time.Since(start); took < notFoundGrace || took > notFoundGrace+2*redialMax {
			t.Errorf("after %v", took)
		}
	})
}

func TestMemberOutlivesAnAgentThatForgot(t *testing.T) {
	for _, c := range []struct {
		name    string
		refusal int
		over    bool
	}{{"resumed in time", 10, false}, {"never resumed", 1000, true}} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := newDoorman(t)
				m := d.join()
				defer m.Close()
				d.With(func() {
					d.JoinAnswers = slices.Repeat([]raftlockv1.Reason{raftlockv1.Reason_REASON_NOT_FOUND}, c.refusal)
				})
				d.BreakStream()
				time.Sleep(2*d.TTL + 2*time.Second)
				if err := m.Err(); (err != nil) != c.over || c.over && (!errors.Is(err, ErrSessionEnded) || !errors.Is(err, ErrNotFound)) {
					t.Errorf("%v", err)
				}
			})
		})
	}
}

func TestMemberHearsOfTheEnd(t *testing.T) {
	for _, c := range []struct {
		reason raftlockv1.Reason
		is     []error
		not    error
	}{
		{raftlockv1.Reason_REASON_EXPIRED, []error{ErrSessionEnded, ErrExpired}, ErrUnnamed},
		{raftlockv1.Reason_REASON_SESSION_ENDED, []error{ErrSessionEnded}, ErrUnnamed},
		{ok, []error{ErrSessionEnded}, ErrUnnamed}, // the opener ended it
		{raftlockv1.Reason_REASON_SUPERSEDED, []error{ErrSuperseded}, ErrSessionEnded},
	} {
		t.Run(c.reason.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := newDoorman(t)
				m := d.join()
				d.Tell(&raftlockv1.Ended{Reason: c.reason})
				<-m.Done()
				err := m.Err()
				for _, is := range c.is {
					if !errors.Is(err, is) {
						t.Errorf("%v is not %v", err, is)
					}
				}
				if errors.Is(err, c.not) {
					t.Errorf("%v is %v", err, c.not)
				}
				m.Close()
				m.Close()
				if m.Err() != err || d.joins() != 1 {
					t.Errorf("closed: %v, %d joins", m.Err(), d.joins())
				}
			})
		})
	}
}

// The doorman fails the test if it gets anything but Join and Beat.
func TestMemberLeavesNothingEnded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDoorman(t)
		m := d.join()
		m.Close()
		select {
		case <-m.Done():
		default:
			t.Error("not done")
		}
		<-d.Stream.Closed
		time.Sleep(time.Minute)
		if d.joins() != 1 || len(d.Streams) != 1 {
			t.Errorf("%d joins over %d streams", d.joins(), len(d.Streams))
		}
	})
}

func TestJoinGivesUpWithItsContext(t *testing.T) {
	for _, c := range []struct {
		name    string
		prepare func(*doorman)
		want    error
		applied Applied
	}{
		{"nobody there", func(d *doorman) { d.Away = true }, context.DeadlineExceeded, AppliedNo},
		{"no answer", func(d *doorman) { d.Shy = true }, ErrCancelled, AppliedUnknown},
		{"no quorum", func(d *doorman) {
			d.Shy = true
			time.AfterFunc(time.Second, func() {
				d.Tell(&raftlockv1.Reach{Reason: noQuorum})
			})
		}, ErrNoQuorum, AppliedUnknown},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := newDoorman(t)
				c.prepare(d)
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				_, err := d.client().Join(ctx, d.pass)
				if e := new(Error); !errors.Is(err, c.want) || !errors.Is(err, context.DeadlineExceeded) || !errors.As(err, &e) || e.Applied != c.applied {
					t.Errorf("%v", err)
				}
			})
		})
	}
}

func TestJoinFindsAnotherClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDoorman(t)
		c := newClient(t, WithDialer(func(ctx context.Context) (Stream, error) {
			st, err := d.dial(ctx)
			return offStream{st}, err
		}), WithClock(d.host.now))
		if _, err := c.Join(t.Context(), d.pass); !errors.Is(err, ErrClock) {
			t.Errorf("%v", err)
		}
	})
}

// offStream is a stream to an agent that reads another clock.
type offStream struct{ Stream }

func (st offStream) Recv() (*raftlockv1.SessionResponse, error) {
	m, err := st.Stream.Recv()
	if a := m.GetAttached(); a != nil {
		a.ClockNanos += uint64(time.Hour)
	}
	return m, err
}

func TestSessionsPass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		s := f.session()
		p := s.Pass()
		if !bytes.Equal(p.id[:], f.ID) || !bytes.Equal(p.secret[:], f.Secret) {
			t.Errorf("%v", p)
		}
		_ = s.Close(t.Context())
	})
}
