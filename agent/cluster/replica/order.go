package replica

import (
	"context"
	"fmt"
	"slices"

	"github.com/raftlock/raftlock/agent/cluster/succession"
	"github.com/raftlock/raftlock/agent/link/linkpb"
)

// Order carries out an administrator's request, if this server leads. All but a transfer go to the
// roles manager.
func (s *Server) Order(ctx context.Context, o *linkpb.Order) *linkpb.OrderAnswer {
	l := s.leadingNow()
	switch t := o.GetTransfer(); {
	case l == nil:
		return &linkpb.OrderAnswer{Detail: s.cfg.Name + " does not lead"}
	case t == nil:
		return l.manager.Order(o)
	case t.Term == l.Term():
		if refusal := s.transferOnOrder(ctx, l, t.To); refusal != "" {
			return &linkpb.OrderAnswer{Detail: refusal}
		}
	}
	return &linkpb.OrderAnswer{Ok: true}
}

// transferOnOrder hands over to the voter with this server id, or to any if it is empty. It returns
// the reason for a refusal, or "".
func (s *Server) transferOnOrder(ctx context.Context, l *leading, id string) (refusal string) {
	if id == "" {
		if err := l.handOverToAny(ctx, succession.Order); err != nil {
			return fmt.Sprintf("%s still leads: %v", s.cfg.Name, err)
		}
		return ""
	}
	_, others := l.voters(l.members())
	named := slices.DeleteFunc(others, func(v succession.Voter) bool { return v.ID != id })
	if len(named) == 0 {
		return "no other voter has the server id " + id
	}
	if err := l.handOver(ctx, succession.NamedOrder, named); err != nil {
		return fmt.Sprintf("%v; try again later, or name another voter", err)
	}
	return ""
}
