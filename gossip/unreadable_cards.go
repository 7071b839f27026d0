package gossip

import (
	"log/slog"

	"github.com/hashicorp/serf/serf"

	"github.com/raftlock/raftlock/telemetry/key"
)

// unreadableMax is how many nodes are remembered whose card could not be read. When
// there are more, all of them are forgotten, and may then be logged once more.
const unreadableMax = 256

// unreadableCards logs each node whose card could not be read, but only once.
type unreadableCards struct {
	log  *slog.Logger
	seen map[string]bool
}

func newUnreadableCards(log *slog.Logger) *unreadableCards {
	return &unreadableCards{log: log, seen: make(map[string]bool)}
}

func (s *unreadableCards) logOnce(m *serf.Member, why error) {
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
