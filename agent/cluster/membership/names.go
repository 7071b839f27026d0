package membership

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/raftlock/raftlock/internal/telemetry/key"
	"github.com/raftlock/raftlock/internal/throttle"
)

const (
	// overlapMax is how long gossip may still show an exited agent as alive. If two agents share a
	// name for longer, two hosts have that name.
	overlapMax = time.Minute
	// sharedNameDelay is how long two agents have one name before a warning is logged. It is far
	// below overlapMax, because the view shows a restart as two agents only if the agent has crashed,
	// moved and lost its disk.
	sharedNameDelay = 5 * time.Second
	// sharedNameInterval is the interval between warnings about the same name.
	sharedNameInterval = time.Minute
)

// Names tracks agent names in gossip, to detect replaced agents: a recreated pod has its old
// name, but a new server id and address. A name that two hosts share by mistake, as after
// cloning, is no evidence of replacement. Names remembers such duplicates even while one host is
// down, and warns of them while both run.
type Names struct {
	view     View
	log      *slog.Logger
	warnings throttle.Lines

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
func NewNames(view View, log *slog.Logger) *Names {
	return &Names{view: view, log: log, warnings: throttle.Lines{Interval: sharedNameInterval}}
}

// Watch watches the names until ctx ends.
func (n *Names) Watch(ctx context.Context) error {
	for {
		changed := n.view.Changed()
		members := n.view.Members()
		var again <-chan time.Time
		for name, lasted := range n.look(members) {
			again = time.After(sharedNameDelay)
			if lasted >= sharedNameDelay && n.warnings.Allow(name) {
				n.warn(name, members)
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-again:
		}
	}
}

// look records the names. It returns those that several agents have now, each with how long that has lasted.
func (n *Names) look(members []Member) map[string]time.Duration {
	now := make(map[string]living)
	for _, m := range members {
		x := now[m.Name]
		if m.runs() {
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
	seen, several := make(map[string]named, len(now)), make(map[string]time.Duration)
	for name, is := range now {
		x := n.seen[name]
		if is != x.living {
			x.shared = x.shared || x.agents > 1 && time.Since(x.since) > overlapMax
			x.living, x.since = is, time.Now()
		}
		seen[name] = x
		if x.agents > 1 {
			several[name] = time.Since(x.since)
		}
	}
	n.seen = seen
	return several
}

func (n *Names) warn(name string, members []Member) {
	agents := slices.DeleteFunc(slices.Clone(members), func(m Member) bool { return m.Name != name || !m.runs() })
	describe := func(m Member) string { return m.Address + " (gossip " + m.GossipAddress + ")" }
	n.log.Warn("two agents have one name: start one of them with another --name", key.Agent, name, "living", len(agents),
		"one", describe(agents[0]), "one_server_id", agents[0].ServerID, "other", describe(agents[1]), "other_server_id", agents[1].ServerID)
}

// runs reports whether m is alive and past its start, during which it has no server id to publish.
func (m Member) runs() bool { return !m.Dead && m.ServerID != "" }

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
