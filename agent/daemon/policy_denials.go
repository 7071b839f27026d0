package daemon

import (
	"fmt"
	"log/slog"
	"time"

	"github.com/raftlock/raftlock/agent/local/policy"
	"github.com/raftlock/raftlock/internal/telemetry/key"
	"github.com/raftlock/raftlock/internal/throttle"
	"github.com/raftlock/raftlock/uds"
)

// denialLineEvery is the least time between two lines about the same user, rule and verb.
const denialLineEvery = time.Minute

// denials logs the requests that the policy denies, because an application may hide the error, or
// take it for a busy lock. It is safe for concurrent use.
//
// The lock's name plays no part in the throttling, so a flood of names leaves one line, and does not
// hide the lines of other users.
type denials struct {
	log   *slog.Logger
	lines throttle.Lines
}

func newDenials(log *slog.Logger) *denials {
	return &denials{log: log, lines: throttle.Lines{Interval: denialLineEvery}}
}

// record logs a decision if it is a denial. peer is nil for a caller over TCP.
func (l *denials) record(peer *uds.Peer, d policy.Decision) {
	if d.Allowed {
		return
	}
	user := httpIdentity
	if peer != nil {
		user = peer.Identity()
	}
	suppressed, due := l.lines.Count(fmt.Sprintf("%s %s %d", user, d.Verb, d.Line))
	if !due {
		return
	}
	attrs := []any{"user", user, key.Lock, d.Lock, "decision", d.String()}
	if peer != nil && peer.PID != 0 {
		attrs = append(attrs, "pid", peer.PID, "command", peer.Command)
	}
	l.log.Warn("the policy denied a request", append(attrs, "suppressed", suppressed)...)
}
