package gossip

import (
	"log/slog"

	"github.com/hashicorp/serf/serf"

	"github.com/raftlock/raftlock/internal/telemetry/key"
)

// unreadableMax limits the set of nodes already logged for invalid tags. When it is full, it is
// cleared, so a node may be logged again.
const unreadableMax = 256

// invalidTags logs each node with invalid tags once.
type invalidTags struct {
	log  *slog.Logger
	seen map[string]bool
}

func newInvalidTags(log *slog.Logger) *invalidTags {
	return &invalidTags{log: log, seen: make(map[string]bool)}
}

func (s *invalidTags) logOnce(m *serf.Member, why error) {
	name := m.Name[:min(len(m.Name), 2*nameBytesMax)]
	if s.seen[name] {
		return
	}
	if len(s.seen) == unreadableMax {
		clear(s.seen)
	}
	s.seen[name] = true
	s.log.Warn("ignoring a gossip member with invalid tags", slog.String("node", name),
		slog.String("gossip", addressText(addressOf(m))), slog.Any(key.Error, why))
}
