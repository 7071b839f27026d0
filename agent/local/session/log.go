package session

import (
	"context"
	"encoding/hex"
	"log/slog"

	"github.com/raftlock/raftlock/agent/local/uplink"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/api/reasons"
	"github.com/raftlock/raftlock/internal/telemetry/key"
)

// log writes one line. The Host's mutex is held, so the logger must never block.
//
// Session starts, session ends and revocations are Info. Single grants are Debug. Lost holds are
// Warn, with one line for each session.
func (h *Host) log(level slog.Level, message string, args ...any) {
	h.cfg.Log.Log(context.Background(), level, message, args...)
}

// name returns the session's id as log lines show it.
func (s *session) name() string { return hex.EncodeToString(s.id[:]) }

func (s *session) logAttached(opened bool) {
	message := "session resumed"
	if opened {
		message = "session opened"
	}
	peer := s.opener.peer
	s.host.log(slog.LevelInfo, message, key.Session, s.name(), key.Attachment, s.attachment.number,
		"user", peer.Identity(), "pid", peer.Process().GetPid(), "command", peer.Command())
}

func (s *session) logEnded(why api.Reason) {
	args := []any{key.Session, s.name(), key.Attachment, s.attachment.number, key.Reason, reasons.Name(why)}
	if s.notes.lastToken != 0 {
		args = append(args, key.Lock, s.notes.lastLock, key.Token, s.notes.lastToken)
	}
	s.host.log(slog.LevelInfo, "session ended", args...)
}

func (s *session) logLost(holds int) {
	s.host.log(slog.LevelWarn, "holds lost: not renewed in time", key.Session, s.name(), "holds", holds)
}

// logHold logs what happened to one hold, with the trace of the request that caused it.
func (s *session) logHold(e *entry, x *uplink.Spans, message string) {
	ctx := x.Context()
	if s.host.cfg.Log.Enabled(ctx, slog.LevelDebug) { // otherwise the arguments need not be built
		s.host.cfg.Log.Log(ctx, slog.LevelDebug, message, key.Session, s.name(), key.Lock, e.lock, key.Token, e.token)
	}
}

func (s *session) logRevoked(e *entry) {
	s.host.log(slog.LevelInfo, "hold revoked", key.Session, s.name(), key.Lock, e.lock, key.Token, e.token)
}
