//go:build recipe

package gorecipes

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
)

func TestGocronRecipe(t *testing.T) {
	t.Parallel()
	program := recipe(t, "schedulers.md", "scheduler", "scheduler.Start()", "addOtherJob(scheduler); scheduler.Start()")
	sideBySide(t, program, nil, map[string]func(*site){
		"short job": func(s *site) {
			s.start("a")
			s.start("b")
			turns := s.turns(4)
			for i, next := range turns[1:] {
				if apart := next.from.Sub(turns[i].from); apart < 10*time.Second {
					s.Errorf("%s ran %v after %s, in the same period", next.who, apart, turns[i].who)
				}
			}
			for _, host := range []string{"a", "b"} {
				s.logs(host, fmt.Sprint("other job in period ", turns[3].from.Unix()/20))
			}
		},
		"outage": func(s *site) {
			s.runsOnA("is long")
			s.outage()
			s.firstRunEndsAlone()
		},
		"revocation": func(s *site) {
			s.runsOnA("is long")
			s.raftlock("b", "admin", "force-release", "jobs/report")
			s.logs("a", "revoked")
			s.firstRunEndsAlone()
		},
		"shutdown": func(s *site) {
			a := s.runsOnA("is long")
			must(s.T, a.Cmd.Process.Signal(syscall.SIGTERM))
			s.exits(a, 0)
			s.firstRunEndsAlone()
			if next := s.turns(2)[1]; next.who != "b1" {
				s.Errorf("the next run is %s", next.who)
			}
		},
		"job hangs": func(s *site) {
			s.runsOnA("hangs")
			turns := s.turns(2)
			if apart := turns[1].from.Sub(turns[0].from); apart < 55*time.Second {
				s.Errorf("the next run began after %v, within the maximum time", apart)
			}
			s.logs("a", "lost")
		},
		"wrong socket": func(s *site) {
			s.start("nowhere")
			s.logs("nowhere", "nowhere.sock")
			if turns := s.journal(); len(turns) > 0 {
				s.Errorf("it ran without the lock: %v", turns)
			}
		},
	})
}

// runsOnA starts both replicas, and returns a, on which the job has begun.
func (s *site) runsOnA(firstRun string) *devagent.Process {
	s.Helper()
	a := s.start("a", "FIRST_RUN="+firstRun)
	s.turns(1)
	s.start("b")
	return a
}

func (s *site) firstRunEndsAlone() {
	s.Helper()
	if first := s.turns(2)[0]; first.to.Sub(first.from) < 24*time.Second {
		s.Errorf("the next run began when the first had worked for %v", first.to.Sub(first.from))
	}
}
