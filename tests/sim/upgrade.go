package sim

import (
	"context"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
)

// Upgrade restarts the member's agent with the newest program.
func (m *Member) Upgrade() {
	m.old.Store(false)
	m.Host.Restart()
}

// network returns the network for the agent of the host's current incarnation.
func (m *Member) network() link.Network {
	if m.c.cfg.Old == 0 {
		return m.Host.Network()
	}
	return upgraded{m.Host.Network(), m.c.cfg.Old, m.old.Load()}
}

// upgraded is the network of an agent whose data directory was used by an older program
// before. If old is true, that program still runs. Only what the agent says of its versions
// is different.
type upgraded struct {
	link.Network
	version uint32
	old     bool
}

func (n upgraded) Dial(ctx context.Context, addr string, hello *linkpb.Hello) (link.UpConn, *linkpb.Welcome, error) {
	hello = clone(hello)
	if hello.Server != nil {
		hello.Server.VersionFirst = n.version
		if n.old {
			hello.Server.Version = n.version
		}
	}
	return n.Network.Dial(ctx, addr, hello)
}
