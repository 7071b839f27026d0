package session

import "testing"

func TestRunsUnder(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		job, child := s.holder(theJob).id, s.openedAs(itsChild).id
		samePID := s.openedAs(who{pid: theJob.pid, ticks: theJob.ticks - 1}).id
		hidden, elsewhere := s.openedAs(who{}).id, ID{0xff}
		if !s.h.RunsUnder(child, []ID{elsewhere, job}) {
			t.Error("the job's child does not run under it")
		}
		if s.h.RunsUnder(child, []ID{child, samePID, hidden, elsewhere}) {
			t.Error("the job's child runs under a stranger")
		}
		for _, other := range []ID{job, hidden, elsewhere} {
			if s.h.RunsUnder(other, []ID{job, child}) {
				t.Errorf("session %v runs under the job or its child", other)
			}
		}
	})
}
