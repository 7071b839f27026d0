package raftlock

import (
	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/internal/closing"
)

// lastHolds is what a closing session still has to say about its holds. If it must resume before it can end,
// it lists them, because the history shows an omitted hold as lost.
type lastHolds struct {
	listed   []*raftlockv1.Belief
	releases []outgoing // those that had no answer yet
	killed   bool       // see End.Killed
}

// lossOf has the causes of a close that make the session's holds lost.
var lossOf = map[closing.Cause]raftlockv1.HoldEnd{
	closing.NotRenewed:  raftlockv1.HoldEnd_HOLD_END_NOT_RENEWED,
	closing.MaximumTime: raftlockv1.HoldEnd_HOLD_END_MAXIMUM_TIME,
}

// noteLastHolds is called by Close before it drops the session's locks.
func (s *Session) noteLastHolds(cause closing.Cause) {
	s.last.killed = cause == closing.Killed
	loss, isLoss := lossOf[cause]
	for _, l := range s.locks {
		switch {
		case !l.returned:
		case l.state == lockReleasing:
			s.last.listed = append(s.last.listed, l.belief(), &raftlockv1.Belief{Seq: l.release.seq})
			s.last.releases = append(s.last.releases, outgoing{message: l.release.message})
		case isLoss:
			s.startGiveBack(&giveBack{seq: l.seq, token: l.token, lock: l.name, cause: loss})
		default:
			s.last.listed = append(s.last.listed, l.belief())
		}
	}
}
