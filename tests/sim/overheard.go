package sim

import (
	"sync"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
)

// overheard is a handler whose links show the checkers the accounts of waits.
type overheard struct {
	link.Handler
	inc *incarnation
}

func (h overheard) Link(hello *linkpb.Hello, w *linkpb.Welcome, conn link.DownConn) {
	h.Handler.Link(hello, w, &overheardLink{DownConn: conn, inc: h.inc, term: w.GetTerm()})
}

type overheardLink struct {
	link.DownConn
	inc   *incarnation
	term  uint64
	about sync.Map // for a proposal's id, the fsm.RequestID of the wait that it may end
}

func (c *overheardLink) Recv() ([]*link.Up, error) {
	frames, err := c.DownConn.Recv()
	for _, f := range frames {
		switch x := f.GetPropose().GetCommand(); {
		case x == nil:
		case x.GetCancel() != nil && len(x.Session) == len(fsm.ID{}):
			c.about.Store(f.GetPropose().Id, fsm.RequestID{Session: fsm.ID(x.Session), Seq: x.GetCancel().Target})
		case x.GetPlainCancel() != nil, command.PlainAcquireOf(x) != nil:
			c.about.Store(f.GetPropose().Id, fsm.RequestID{Session: fsm.PlainID(command.OwnerOf(x), command.LockOf(x))})
		}
	}
	return frames, err
}

func (c *overheardLink) Send(frames []*link.Down) error {
	for _, f := range frames {
		o := accounted{leader: c.inc.host, term: c.term}
		if st := f.GetNotice().GetStanding(); st.GetState() == command.Standing_STATE_HELD && !st.Revoked && !st.Asked {
			o.request, o.account = fsm.RequestID{Session: fsm.ID(f.GetNotice().Session), Seq: st.Seq}, f.GetNotice().Account
		} else if o.account = f.GetProposed().GetAccount(); o.account == nil {
			continue
		} else if id, ok := c.about.Load(f.GetProposed().Id); ok {
			o.request = id.(fsm.RequestID)
		}
		if c.inc.ctx.Err() == nil {
			c.inc.host.w.checks.tell(o)
		}
	}
	return c.DownConn.Send(frames)
}
