package raftlock

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestStartUnlock(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		l, start := mustLock(t, s, "a"), time.Now()
		f.With(func() { f.Deaf = true })
		l.StartUnlock()
		if l.Valid() || l.Context().Err() == nil || time.Since(start) > 0 {
			t.Errorf("valid %v after %v", l.Valid(), time.Since(start))
		}
		synctest.Wait()
		f.With(func() { f.Deaf = false })
		f.BreakStream() // the release is sent again
		if err := l.Unlock(t.Context()); err != nil || f.Holder("a") != 0 {
			t.Errorf("unlock: %v; holder %d", err, f.Holder("a"))
		}
	})
}

func TestUnlockAfterStartUnlockTellsOfALoss(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		l := mustLock(t, s, "a")
		f.host.jump(time.Minute)
		l.StartUnlock()
		if err := l.Unlock(t.Context()); !errors.Is(err, ErrLost) || !strings.HasSuffix(err.Error(), "its writes may have been committed.") {
			t.Errorf("unlock: %v", err)
		}
	})
}

// The agent counts and traces a release only if it gets one.
func TestCloseSendsAStartedReleaseFirst(t *testing.T) {
	for range 20 { // Close races with the sender
		bubble(t, func(t *testing.T, f *fake, s *Session) {
			mustLock(t, s, "a").StartUnlock()
			if err := s.Close(t.Context()); err != nil {
				t.Fatal(err)
			}
			var sent []string
			f.With(func() {
				for _, r := range f.Log {
					if r.GetRelease() != nil {
						sent = append(sent, "release")
					} else if r.GetEnd() != nil {
						sent = append(sent, "end")
					}
				}
			})
			if !slices.Equal(sent, []string{"release", "end"}) {
				t.Fatalf("sent %v", sent)
			}
		})
	}
}
