package gossip

import (
	"bytes"
	"context"
	"log"
	"log/slog"

	"github.com/raftlock/raftlock/internal/telemetry/key"
)

// lineBytesMax limits a log line of Serf, because the line may quote what an unknown node
// has sent.
const lineBytesMax = 1024

// serfLog forwards the log lines of Serf and memberlist to slog at level debug, because they are
// noisy: any membership change or unknown packet can cause one. This package logs what an operator
// needs itself.
type serfLog struct{ log *slog.Logger }

func newSerfLogger(to *slog.Logger) *log.Logger {
	return log.New(serfLog{to.With(slog.String(key.Component, "serf"))}, "", 0)
}

// Write never fails, and it does not keep line after it returns.
func (l serfLog) Write(line []byte) (int, error) {
	text := bytes.TrimSpace(line[:min(len(line), lineBytesMax)])
	l.log.Debug("gossip library", slog.String("line", string(bytes.ToValidUTF8(text, []byte("?")))))
	return len(line), nil
}

// logChanges logs which agents have appeared, changed or gone.
func (p *Pool) logChanges(old, next []Member) {
	ctx, level := context.Background(), slog.LevelDebug // nothing to cancel here
	if p.cfg.Reports == nil || p.cfg.Reports() {
		level = slog.LevelInfo
	}
	if !p.log.Enabled(ctx, level) {
		return
	}
	before := make(map[string]Member, len(old))
	for _, m := range old {
		before[m.Name] = m
	}
	for _, m := range next {
		was, known := before[m.Name]
		delete(before, m.Name)
		if known && was == m {
			continue
		}
		attrs := []any{slog.String(key.Agent, m.Name), slog.String(key.Address, m.Address), slog.String(key.Node, m.ServerID)}
		if what := describeChange(was, m, known); what != "" {
			p.log.Log(ctx, level, what, attrs...)
		} else {
			p.log.Debug("agent changed", append(attrs, slog.String(key.Cluster, m.ClusterID), slog.Bool("no_raft", m.NoRaft))...)
		}
	}
	for name := range before {
		p.log.Log(ctx, level, "agent left", slog.String(key.Agent, name))
	}
}

// describeChange returns the log message for a member's change, or "" if only its tags changed.
func describeChange(was, m Member, known bool) string {
	switch {
	case !known:
		return "agent joined"
	case was.Alive && !m.Alive:
		return "agent failed"
	case was.Incarnation != m.Incarnation:
		return "agent restarted"
	case !was.Alive && m.Alive:
		return "agent is back"
	}
	return ""
}
