package gossip

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

var errForeign = errors.New("no common key")

// is fails the test unless the foreign targets are exactly these.
func (s *story) is(t *testing.T, when string, want ...string) {
	t.Helper()
	if got, complete := s.pool.ForeignTargets(); !complete || !slices.Equal(got, want) {
		t.Errorf("%s: foreign targets %q, complete %v, want %q", when, got, complete, want)
	}
}

const foreignText = "10.0.0.2:7946: it has another key: no common key"

// A join target stays a foreign target until it shares a key, or has not answered for a while.
func TestForeignTargets(t *testing.T) {
	joins(t, []string{"10.0.0.2", "10.0.0.3"}, func(t *testing.T, s *story) {
		time.Sleep(100 * time.Millisecond)
		s.is(t, "nobody answers")
		changed := s.pool.Changed()
		s.set(func() { s.strange["10.0.0.2:7946"] = true })
		time.Sleep(4 * time.Second)
		s.is(t, "it answers", foreignText)
		select {
		case <-changed:
		default:
			t.Error("nobody is told of the foreign target")
		}
		time.Sleep(29 * time.Minute)
		if n := s.log.count("level=WARN", "a join target does not belong to this cluster", "address=10.0.0.2:7946", "it has another key"); n != 3 {
			t.Errorf("%d warnings in half an hour", n)
		}
		if n := s.log.count("level=WARN", "no --join address answers"); n > 1 {
			t.Errorf("%d warnings that none answers, although one does", n)
		}
		s.set(func() { delete(s.strange, "10.0.0.2:7946") })
		time.Sleep(foreignRetention - 5*time.Second)
		s.is(t, "it is silent for a moment", foreignText)
		time.Sleep(10 * time.Second)
		s.is(t, "it is gone")
	})
}

// A target that is stopping hangs up on one connection, and refuses the next.
func TestStoppingTargetIsNoForeignTarget(t *testing.T) {
	joins(t, []string{"10.0.0.2"}, func(t *testing.T, s *story) {
		synctest.Wait()
		s.dials()
		s.set(func() { s.strange["10.0.0.2:7946"] = true })
		for len(s.dials()) == 0 {
			time.Sleep(time.Millisecond)
		}
		s.set(func() { s.strange = nil })
		time.Sleep(time.Second)
		s.is(t, "it has stopped")
		if s.log.count("does not belong") > 0 {
			t.Error("it is called a foreign target")
		}
	})
}

func TestForeignTargetThatGotTheKey(t *testing.T) {
	for name, mend := range map[string]func(*story){
		"and is joined":       func(s *story) { s.set(func() { s.strange, s.answer["10.0.0.2:7946"] = nil, true }) },
		"and joins by itself": func(s *story) { s.see("10.0.0.2:7946") },
	} {
		t.Run(name, func(t *testing.T) {
			joins(t, []string{"10.0.0.2"}, func(t *testing.T, s *story) {
				s.set(func() { s.strange["10.0.0.2:7946"] = true })
				time.Sleep(4 * time.Second)
				s.is(t, "before", foreignText)
				mend(s)
				time.Sleep(4 * time.Second)
				s.is(t, "after")
			})
		})
	}
}

// Until every target was tried once, there may be foreign targets that nobody knows yet.
func TestForeignTargetsAreCompleteAfterOneRound(t *testing.T) {
	p, err := New(testConfig("a", "10.0.0.1", "10.0.0.2"))
	if err != nil {
		t.Fatal(err)
	}
	if _, complete := p.ForeignTargets(); complete {
		t.Error("complete before any target was tried")
	}
	changed := p.Changed()
	p.targetsWereTried(nil)
	if _, complete := p.ForeignTargets(); !complete {
		t.Error("not complete after the first round")
	}
	select {
	case <-changed:
	default:
		t.Error("nobody is told")
	}
}

// An agent without join targets has none to try.
func TestNoTargetsNoForeignTargets(t *testing.T) {
	joins(t, nil, func(t *testing.T, s *story) { s.is(t, "at once") })
}
