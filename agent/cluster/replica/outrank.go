package replica

import (
	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
)

// Outrank proposes the command of Config.Outranking, if this server leads and one is due. A new leader does that by itself.
func (s *Server) Outrank() {
	if l := s.leadingNow(); l != nil {
		l.leadership.Node().Inspect(l.outrank)
	}
}

// outrank raises the tokens above those of a disowned or stopped cluster, if that is due and not under way.
func (l *leading) outrank(state *fsm.State) {
	if l.server.cfg.Outranking == nil || !l.outranks.CompareAndSwap(false, true) {
		return
	}
	c, done := l.server.cfg.Outranking(state)
	applied := func(r *command.Result, err error) {
		defer l.outranks.Store(false)
		if err != nil {
			return // the next leader tries again
		}
		done()
		if log := l.server.cfg.Consensus.Log; r.Code == command.Code_CODE_OK {
			log.Info("raised the fencing tokens above those of the other cluster")
		} else {
			log.Error("cannot raise the fencing tokens above those of the other cluster", "reason", r.Detail)
		}
	}
	if c == nil || l.leadership.Propose(consensus.Proposal{Command: c, Vital: true, Done: applied}) != nil {
		l.outranks.Store(false)
	}
}
