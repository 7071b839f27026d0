package raftlock

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// modelHold is one grant, as the model sees it.
type modelHold struct {
	name         string
	seq          uint64
	shared, lost bool
	handles      int // how many are not unlocked
}

type modelHandle struct {
	*Lock
	grant    *modelHold
	unlocked bool
}

// want returns the error with which the handle must fail, or nil if it must be valid.
func (h *modelHandle) want() error {
	switch {
	case h.unlocked:
		return ErrReleased
	case h.grant.lost:
		return ErrLost
	}
	return nil
}

// handleModel has every handle and every set that a session has ever returned.
type handleModel struct {
	t       *testing.T
	f       *fake
	s       *Session
	handles []*modelHandle
	sets    []Locks
	closed  bool
	history []string
}

// Handles are used in any order: twice, nested, from several goroutines, converted, and after they were
// unlocked or lost. After each step, each of them must say what the model says.
func TestHandlesAgainstAModel(t *testing.T) {
	runs := uint64(2000)
	if needs.Short() {
		runs = 150
	}
	for seed := range runs {
		bubble(t, func(t *testing.T, f *fake, s *Session) {
			m, random := &handleModel{t: t, f: f, s: s}, rand.New(rand.NewPCG(seed, 1))
			for range 40 {
				m.step(random)
				synctest.Wait()
				m.check()
			}
		})
		if t.Failed() {
			t.Fatalf("seed %d", seed)
		}
	}
}

func (m *handleModel) expect(what string, got, want error) {
	m.t.Helper()
	if !errors.Is(got, want) {
		m.t.Fatalf("%s: got %v, want %v, after %q", what, got, want, m.history)
	}
}

// holds returns the grants of a lock that have not ended.
func (m *handleModel) holds(name string) (holds []*modelHold) {
	for _, h := range m.handles {
		if h.grant.name == name && h.want() == nil && !slices.Contains(holds, h.grant) {
			holds = append(holds, h.grant)
		}
	}
	return holds
}

func (m *handleModel) step(random *rand.Rand) {
	if len(m.handles) == 0 || random.IntN(4) == 0 {
		m.take([]string{"a", "b"}[random.IntN(2)], random.IntN(4))
		return
	}
	i := max(0, len(m.handles)-1-random.IntN(5))
	h := m.handles[i]
	steps := []struct {
		name   string
		weight int
		do     func()
	}{
		{"again", 30, func() { m.again(h) }},
		{"unlock", 20, func() { m.unlock(h) }},
		{"start unlock", 10, func() { h.StartUnlock(); m.left(h) }},
		{"discard", 10, func() { h.Discard(); m.left(h) }},
		{"downgrade", 10, func() { m.convert(h, true) }},
		{"upgrade", 10, func() { m.convert(h, false) }},
		{"break the stream", 3, func() { m.f.BreakStream(); time.Sleep(time.Second) }},
		{"take away", 4, func() { m.takeAway(h.grant) }},
		{"pause", 2, func() { m.f.host.jump(time.Minute); m.loseAll(); time.Sleep(2 * time.Second) }},
		{"close", 1, func() { m.expect("close", m.s.Close(m.t.Context()), nil); m.closed = true; m.loseAll() }},
	}
	pick := random.IntN(100)
	for _, step := range steps {
		if pick -= step.weight; pick < 0 {
			m.history = append(m.history, fmt.Sprint(step.name, " ", i))
			step.do()
			return
		}
	}
}

// take takes a lock shared (kind 0), together with the other lock (kind 1), or exclusively.
func (m *handleModel) take(name string, kind int) {
	m.history = append(m.history, fmt.Sprint("take ", name, " ", kind))
	ctx, cancel := context.WithTimeout(m.t.Context(), time.Second)
	defer cancel()
	var want, err error
	locks, others := make(Locks, 1), m.holds(name)
	switch kind {
	case 0:
		others = slices.DeleteFunc(others, func(h *modelHold) bool { return h.shared })
		locks[0], err = m.s.RLock(ctx, name)
	case 1:
		others = append(m.holds("a"), m.holds("b")...)
		locks, err = m.s.LockAll(ctx, []string{"a", "b"})
		m.sets = append(m.sets, locks)
	default:
		locks[0], err = m.s.Lock(ctx, name)
	}
	switch {
	case m.closed:
		want = ErrSessionEnded
	case len(others) > 0:
		want = context.DeadlineExceeded
	}
	if m.expect("take", err, want); err != nil {
		return
	}
	for _, l := range locks {
		m.handles = append(m.handles, &modelHandle{Lock: l, grant: &modelHold{name: l.name, seq: l.seq, shared: kind == 0, handles: 1}})
	}
}

func (m *handleModel) again(h *modelHandle) {
	want := h.want()
	if want == nil && h.grant.shared {
		want = ErrInvalid
	}
	l, err := m.s.LockAgain(h.Context(), h.grant.name)
	if m.expect("again", err, want); err == nil {
		h.grant.handles++
		m.handles = append(m.handles, &modelHandle{Lock: l, grant: h.grant})
	}
}

// unlock unlocks a handle from two goroutines at once.
func (m *handleModel) unlock(h *modelHandle) {
	var want error
	if !h.unlocked {
		want = h.want()
	}
	var errs [2]error
	var both sync.WaitGroup
	for i := range errs {
		both.Go(func() { errs[i] = h.Unlock(m.t.Context()) })
	}
	both.Wait()
	for _, err := range errs {
		m.expect("unlock", err, want)
	}
	m.left(h)
}

func (m *handleModel) left(h *modelHandle) {
	if h.want() == nil {
		h.unlocked = true
		h.grant.handles--
	}
}

func (m *handleModel) convert(h *modelHandle, shared bool) {
	want, convert := h.want(), h.Upgrade
	if shared {
		convert = h.Downgrade
	}
	switch {
	case want != nil:
	case shared && h.grant.handles > 1:
		want = ErrInvalid
	case !shared && len(m.holds(h.grant.name)) > 1:
		want = ErrHeld
	default:
		h.grant.shared = shared
	}
	m.expect("convert", convert(m.t.Context()), want)
}

func (m *handleModel) takeAway(h *modelHold) {
	h.lost = true
	m.f.With(func() {
		m.f.Lose(h.seq, raftlockv1.Reason_REASON_REVOKED)
	})
}

func (m *handleModel) loseAll() {
	for _, h := range m.handles {
		h.grant.lost = true
	}
}

func (m *handleModel) check() {
	valid := map[*Lock]bool{}
	for i, h := range m.handles {
		token, err := h.Token()
		m.expect(fmt.Sprint("token of handle ", i), err, h.want())
		m.expect(fmt.Sprint("context of handle ", i), context.Cause(h.Context()), h.want())
		valid[h.Lock] = err == nil
		var real *raftlockv1.Standing
		m.f.With(func() { real = m.f.Requests[h.grant.seq].Told() })
		if h.Valid() != (err == nil) || (h.Left() > 0) != (err == nil) || err == nil && (token != real.Token || h.Shared() != h.grant.shared) {
			m.t.Fatalf("handle %d: valid %v, token %d, shared %v; the cluster has %v, after %q", i, h.Valid(), token, h.Shared(), real, m.history)
		}
	}
	for i, set := range m.sets {
		want := len(set) == 2 && valid[set[0]] && valid[set[1]]
		if set.Valid() != want || (set.Context().Err() == nil) != want {
			m.t.Fatalf("set %d: want valid %v, after %q", i, want, m.history)
		}
	}
	if got, want := m.f.Leftovers(), len(m.holds("a"))+len(m.holds("b")); len(got) != want {
		m.t.Fatalf("the cluster has %v, want %d holds, after %q", got, want, m.history)
	}
}

// The outer caller has done its work, so the minimum time must stay.
func TestDiscardOfAnInnerHandleKeepsTheMinimumTime(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		outer := granted(t)(s.Lock(t.Context(), "a", WithHoldAtLeast(time.Hour)))
		inner := granted(t)(s.LockAgain(outer.Context(), "a"))
		outer.StartUnlock()
		inner.Discard()
		synctest.Wait()
		if sent := f.Sent(); sent[len(sent)-1] != "release" {
			t.Errorf("sent %v", sent)
		}
	})
}

// The context of an inner handle still knows the locks that were taken in between.
func TestLockAgainAcrossTwoLocks(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		a := mustLock(t, s, "a")
		b := granted(t)(s.LockAgain(a.Context(), "b"))
		inner := granted(t)(s.LockAgain(b.Context(), "a"))
		ctx, cancel := context.WithTimeout(inner.Context(), time.Second)
		defer cancel()
		granted(t)(s.LockAgain(ctx, "b"))
	})
}

func TestPlainLockEndsWithItsRelease(t *testing.T) {
	stale := refusalOf(t, codes.FailedPrecondition, "STALE_TOKEN", "no")
	for _, owner := range []string{"", "me"} {
		_, c := attend(t, nil, nil, stale, nil, nil)
		first, err1 := c.Acquire(soon(t), PlainAcquire{Lock: "a", Owner: "me"})
		renewed, err2 := c.Renew(soon(t), PlainRenew{Lock: "a", Token: 7})
		if _, err := c.Release(soon(t), PlainRelease{Lock: "a", Owner: "me", Token: 6}); !errors.Is(err, ErrStaleToken) || !first.Valid() || !renewed.Valid() {
			t.Errorf("after the release of another grant: %v, valid %v and %v", err, first.Valid(), renewed.Valid())
		}
		released, err3 := c.Release(soon(t), PlainRelease{Lock: "a", Owner: owner, Token: 7})
		anew, err4 := c.Acquire(soon(t), PlainAcquire{Lock: "a", Owner: "me"}) // with the same token, as for a shared lock
		if err := errors.Join(err1, err2, err3, err4); err != nil || first.Valid() || renewed.Valid() || released.Valid() || !anew.Valid() {
			t.Errorf("owner %q: %v; valid: first %v, renewed %v, released %v, anew %v", owner, err, first.Valid(), renewed.Valid(), released.Valid(), anew.Valid())
		}
	}
}

func TestPlainHoldsAreBounded(t *testing.T) {
	var holds plainHolds
	for now := range time.Duration(1000) {
		holds.track(PlainLock{Name: fmt.Sprint(now), Token: 1, Deadline: now + 10}, nil, now)
	}
	if n := len(holds.last); n < 10 || n > 20 || len(holds.owners) != n {
		t.Errorf("%d entries for 10 holds", n)
	}
}
