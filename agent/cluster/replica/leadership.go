package replica

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/raftlock/raftlock/agent/cluster/leader"
	"github.com/raftlock/raftlock/agent/cluster/roles"
	"github.com/raftlock/raftlock/agent/cluster/succession"
	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/fsm"
)

// leading holds the components that run only while this server is the leader.
type leading struct {
	*leader.Leader
	leadership  *consensus.Leadership
	manager     *roles.Manager
	stopManager context.CancelFunc
	server      *Server
	turn        chan struct{} // capacity 1; held during a transfer
	outranks    atomic.Bool   // the command of outrank is under way

	mu       sync.Mutex              // guards the rest; taken after the manager's mutex, and before the Leader's
	heard    map[string]leader.Agent // by server id; see agentOf
	verdicts map[string]verdict      // by server id; see judge
}

// lead starts the leader's work. Consensus calls it when this server begins to lead.
func (s *Server) lead(l *consensus.Leadership, state *fsm.State) consensus.Leader {
	log := s.cfg.Consensus.Log
	started := leader.Start(leader.Config{
		Leadership: l, Clock: s.cfg.Clock, Changes: s.changes, Log: log, Tracer: s.cfg.Tracer, Audit: s.cfg.Audit, Tenants: s.cfg.Tenants,
		HoldsExpired: s.cfg.HoldsExpired, Rival: s.cfg.Rival,
	}, state)
	ctx, cancel := context.WithCancel(context.Background()) // Deposed cancels it
	work := &leading{
		Leader: started, leadership: l, stopManager: cancel, server: s, turn: make(chan struct{}, 1),
		heard: make(map[string]leader.Agent),
	}
	work.outrank(state) // before any link is served, so that no grant comes first
	s.history.Elected()
	work.manager = roles.NewManager(roles.ManagerConfig{
		Self: s.cfg.Consensus.ServerID, Leadership: l, Leader: started, ReplaceAfter: s.cfg.ReplaceAfter, Clock: s.cfg.Clock,
		FirstVoters: s.cfg.FirstVoters(), ReplaceSooner: s.cfg.ReplaceSooner, Members: work.members,
		NameOf: func(id raft.ServerID) string { return s.cfg.NameOf(string(id)) }, Alone: s.cfg.Alone, Log: log,
		HandOver:   func(ctx context.Context) error { return work.handOverToAny(ctx, succession.Drain) },
		HandedOver: func() bool { return !s.history.Allows(succession.Drain, s.cfg.Clock()) },
	})
	work.manager.Begin(state)
	s.mu.Lock()
	s.leading = work
	s.mu.Unlock()
	s.deposed.Go(func() { work.manager.Run(ctx) })
	s.deposed.Go(func() { s.leaveIfUnusable(ctx, work) })
	s.deposed.Go(func() { s.review(ctx, work) })
	log.Info("serving as leader", "term", l.Term())
	return work
}

func (l *leading) Deposed() {
	s := l.server
	s.mu.Lock()
	s.leading = nil
	s.mu.Unlock()
	l.stopManager()
	l.Close()
	s.deposed.Go(l.Wait)
	s.cfg.Consensus.Log.Info("stopped serving as leader", "term", l.Term())
}

// Leader returns the running leader.Leader, or nil if this server does not lead or has not yet
// applied its Establish command.
func (s *Server) Leader() *leader.Leader {
	if l := s.leadingNow(); l != nil {
		return l.Leader
	}
	return nil
}

func (s *Server) leadingNow() *leading {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.leading
}
