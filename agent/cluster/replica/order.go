package replica

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/link/linkpb"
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
	const why = "an administrator asked for it"
	if id == "" {
		if err := s.handOver(ctx, why); err != nil {
			return fmt.Sprintf("%s still leads: %v", s.cfg.Name, strings.ReplaceAll(err.Error(), "\n", ", "))
		}
		return ""
	}
	for _, m := range s.Members().Servers {
		if m.ServerId != id || !m.Voter {
			continue
		}
		name, to := cmp.Or(m.Name, id), consensus.Server{ID: consensus.ServerID(id), Address: m.Address}
		switch {
		case m.Silent || m.Unlinked || m.Stalled:
			return name + " does not answer, or its disk hangs; name another voter, or none"
		case m.Leaving:
			return name + " is being drained; name another voter, or none"
		case behind(l.leadership.Node().LastIndex(), l.leadership.Contact(to.ID).Has) > 0:
			return name + " is catching up; try again when it has caught up, or name another voter"
		}
		if err := l.transfers.to(ctx, to, why); err != nil {
			return fmt.Sprintf("%s did not take over (%v); try again, or name another voter", name, err)
		}
		return ""
	}
	return "no voter has the server id " + id
}
