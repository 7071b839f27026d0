package raftlock

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestStartUnlock(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		l, start := mustLock(t, s, "a"), time.Now()
		f.with(func() { f.deaf = true })
		l.StartUnlock()
		if l.Valid() || l.Context().Err() == nil || time.Since(start) > 0 {
			t.Errorf("valid %v after %v", l.Valid(), time.Since(start))
		}
		synctest.Wait()
		f.with(func() { f.deaf = false })
		f.breakStream() // the release is sent again
		if err := l.Unlock(t.Context()); err != nil || f.holder("a") != 0 {
			t.Errorf("unlock: %v; holder %d", err, f.holder("a"))
		}
	})
}

func TestUnlockAfterStartUnlockTellsOfALoss(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		l := mustLock(t, s, "a")
		f.host.jump(time.Minute)
		l.StartUnlock()
		if err := l.Unlock(t.Context()); !errors.Is(err, ErrLost) {
			t.Errorf("unlock: %v", err)
		}
	})
}
