package roles

import (
	"fmt"
	"strings"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/fsm/command"
)

// Order accepts an administrator's request and returns at once. Run carries it out later, unless
// this server loses leadership first.
func (mgr *Manager) Order(o *linkpb.Order) *linkpb.OrderAnswer {
	mgr.mu.Lock()
	defer mgr.mu.Unlock()
	refusal := "the leader's release does not support this request"
	switch o := o.GetOrder().(type) {
	case *linkpb.Order_Remove:
		refusal = mgr.remove(o.Remove)
	case *linkpb.Order_FinishUpgrade:
		refusal = mgr.finishUpgrade()
	}
	if refusal != "" {
		return &linkpb.OrderAnswer{Detail: refusal}
	}
	mgr.Hurry()
	return &linkpb.OrderAnswer{Ok: true}
}

// remove marks a server as permanently lost. It returns the reason for a refusal, or "". The caller
// holds mu.
func (mgr *Manager) remove(id string) (refusal string) {
	for _, m := range mgr.last.Servers {
		switch {
		case m.ID != id || m.Role == None:
		case mgr.answers(consensus.ServerID(id)):
			return fmt.Sprintf("%s answers: stop its agent first, or use drain", m.Name)
		default:
			mgr.lost[consensus.ServerID(id)] = true
			return ""
		}
	}
	return "no member of Raft has the server id " + id
}

// finishUpgrade allows the newest cluster version that all members know. It returns the reason
// for a refusal, or "". The caller holds mu.
func (mgr *Manager) finishUpgrade() (refusal string) {
	s := mgr.last
	if s.possible > s.version || s.version >= command.VersionNewest {
		mgr.finish = true
		return ""
	}
	var old []string
	for _, m := range s.Servers {
		if m.Role != None && s.agents[m.ID].Server.GetVersion() <= s.version {
			old = append(old, m.Name)
		}
	}
	return "these members run an older release, or cannot be reached: " + strings.Join(old, ", ")
}
