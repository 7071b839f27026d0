package membership

import (
	"context"
	"sync"
	"time"
)

// overlapMax is how long an agent that has ended may still seem to be alive. If two agents with
// one name are seen for longer than this, two hosts have that name.
const overlapMax = time.Minute

// Names watches which agent has which name. A recreated pod has an empty disk and a new
// address, but the old name. So the name can prove that the old agent is gone. It proves nothing
// if two hosts have one name by mistake, for example because a machine was cloned. Names
// remembers that, also for the time when one of the two is down.
type Names struct {
	view View
	mu   sync.Mutex // guards seen
	seen map[string]named
}

// named is what is known of one name.
type named struct {
	living
	since  time.Time // when living last changed
	shared bool      // two hosts have this name
}

// living says how many living agents have a name. If it is one, server is its Raft server.
type living struct {
	agents int
	server string
}

// NewNames makes a Names. It knows nothing before Watch runs.
func NewNames(view View) *Names { return &Names{view: view} }

// Watch watches the names until ctx ends.
func (n *Names) Watch(ctx context.Context) error {
	for {
		changed := n.view.Changed()
		n.look(n.view.Members())
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		}
	}
}

func (n *Names) look(members []Member) {
	now := make(map[string]living)
	for _, m := range members {
		x := now[m.Name]
		if !m.Dead && m.ServerID != "" { // an agent that starts says its server id later
			x.agents++
			x.server = m.ServerID
		}
		if x.agents > 1 {
			x.server = ""
		}
		now[m.Name] = x
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	seen := make(map[string]named, len(now))
	for name, is := range now {
		x := n.seen[name]
		if is != x.living {
			x.shared = x.shared || x.agents > 1 && time.Since(x.since) > overlapMax
			x.living, x.since = is, time.Now()
		}
		seen[name] = x
	}
	n.seen = seen
}

// Alone returns for how long the agent with this server has been the only one with its name. It
// returns 0 if two hosts have the name.
func (n *Names) Alone(name, serverID string) time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()
	x := n.seen[name]
	if x.shared || x.server != serverID {
		return 0
	}
	return time.Since(x.since)
}
