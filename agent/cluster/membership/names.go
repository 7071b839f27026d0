package membership

import (
	"context"
	"sync"
	"time"
)

// overlapMax is how long gossip may still show an exited agent as alive. If two agents share a
// name for longer, two hosts have that name.
const overlapMax = time.Minute

// Names tracks agent names in gossip, to detect replaced agents: a recreated pod has its old
// name, but a new server id and address. A name that two hosts share by mistake, as after
// cloning, is no evidence of replacement. Names remembers such duplicates even while one host is
// down.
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

// living counts the live agents with one name. If there is exactly one, server is its server id.
type living struct {
	agents int
	server string
}

// NewNames returns a Names, which is empty until Watch runs.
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
		if !m.Dead && m.ServerID != "" { // a starting agent has not published its server id yet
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
