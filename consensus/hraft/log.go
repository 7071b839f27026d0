package hraft

import (
	"context"
	"fmt"
	"io"
	"log"
	"log/slog"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/raftlock/raftlock/internal/telemetry/key"
	"github.com/raftlock/raftlock/internal/throttle"
)

// logger passes the log lines of raft and its transport on to slog. The slog handler
// decides which levels are logged: SetLevel has no effect. A name that is given to the
// logger does not appear in its lines.
type logger struct {
	hclog.Logger // the null logger, for methods that raft never calls
	to           *slog.Logger
	name         string
	repeats      *throttle.Lines // shared by all loggers that were made from the same newLogger
}

func newLogger(to *slog.Logger) hclog.Logger {
	return &logger{Logger: hclog.NewNullLogger(), to: to, repeats: &throttle.Lines{Interval: repeatsEvery}}
}

func (l *logger) Trace(msg string, args ...any) { l.Log(hclog.Trace, msg, args...) }
func (l *logger) Debug(msg string, args ...any) { l.Log(hclog.Debug, msg, args...) }
func (l *logger) Info(msg string, args ...any)  { l.Log(hclog.Info, msg, args...) }
func (l *logger) Warn(msg string, args ...any)  { l.Log(hclog.Warn, msg, args...) }
func (l *logger) Error(msg string, args ...any) { l.Log(hclog.Error, msg, args...) }

func (l *logger) Log(level hclog.Level, msg string, args ...any) {
	if msg == firstElection && !knownLeader(args) {
		level = hclog.Info // every new cluster begins with an election
	}
	if ordinary(msg, args) {
		level = min(level, hclog.Info)
	}
	if aboutPipeline(msg, args) || snapshotSkipped(msg, args) {
		level = hclog.Debug
	}
	peer, about := peerOf(args)
	repeats := about && repeating[msg]
	if repeats {
		level = min(level, hclog.Warn) // the error ends by itself when the peer is back
	}
	if !l.enabled(level) {
		return
	}
	args = rendered(args)
	if repeats {
		suppressed, ok := l.repeats.Count(msg + " " + peer)
		if !ok {
			return
		}
		if suppressed > 0 {
			args = append(args, "suppressed", suppressed)
		}
	}
	l.to.Log(context.Background(), slogLevel(level), msg, args...)
}

// firstElection is a warning that raft logs when it does not hear from the leader any
// more. raft logs the same line at the first start of a cluster, when there was no leader
// yet.
const firstElection = "heartbeat timeout reached, starting election"

// knownLeader reports whether a log line names the last leader.
func knownLeader(args []any) bool {
	for i := 0; i+1 < len(args); i += 2 {
		if args[i] == "last-leader-id" {
			return fmt.Sprint(args[i+1]) != ""
		}
	}
	return false
}

// peerOf returns the other server that a log line is about. ok is false if the line is
// not about another server.
func peerOf(args []any) (peer string, ok bool) {
	for i := 0; i+1 < len(args); i += 2 {
		if k := args[i]; k != "peer" && k != "target" && k != "from" {
			continue
		}
		if server, ok := args[i+1].(raft.Server); ok {
			return string(server.ID), true
		}
		return fmt.Sprint(args[i+1]), true
	}
	return "", false
}

func (l *logger) IsTrace() bool { return l.enabled(hclog.Trace) }
func (l *logger) IsDebug() bool { return l.enabled(hclog.Debug) }
func (l *logger) IsInfo() bool  { return l.enabled(hclog.Info) }
func (l *logger) IsWarn() bool  { return l.enabled(hclog.Warn) }
func (l *logger) IsError() bool { return l.enabled(hclog.Error) }

func (l *logger) enabled(level hclog.Level) bool {
	return level != hclog.Off && l.to.Enabled(context.Background(), slogLevel(level))
}

func (l *logger) With(args ...any) hclog.Logger {
	return &logger{Logger: l.Logger, to: l.to.With(rendered(args)...), name: l.name, repeats: l.repeats}
}

func (l *logger) Name() string { return l.name }

func (l *logger) Named(name string) hclog.Logger { return l.ResetNamed(name) }

func (l *logger) ResetNamed(name string) hclog.Logger {
	return &logger{Logger: l.Logger, to: l.to, name: name, repeats: l.repeats}
}

func (l *logger) StandardLogger(*hclog.StandardLoggerOptions) *log.Logger {
	return slog.NewLogLogger(l.to.Handler(), slog.LevelInfo)
}

func (l *logger) StandardWriter(o *hclog.StandardLoggerOptions) io.Writer {
	return l.StandardLogger(o).Writer()
}

func slogLevel(level hclog.Level) slog.Level {
	switch level {
	case hclog.Trace:
		return slog.LevelDebug - 4
	case hclog.Debug:
		return slog.LevelDebug
	case hclog.Warn:
		return slog.LevelWarn
	case hclog.Error:
		return slog.LevelError
	default:
		return slog.LevelInfo
	}
}

// keys maps raft's names of attributes to ours. All other names stay, but each dash
// becomes an underscore.
var keys = map[string]string{
	"peer":             key.Node,
	"target":           key.Node,
	"server-id":        key.Node,
	"leader-id":        key.Leader,
	"last-leader-id":   "last_leader",
	"addr":             key.Address,
	"leader-address":   key.Address,
	"local-address":    key.Address,
	"last-leader-addr": key.Address,
	"raft-state":       key.State,
	"votesNeeded":      "needed",
}

// keySelf is our name for raft's description of itself: its address and state.
const keySelf = "self"

// keyOf returns our name for one of raft's attributes.
func keyOf(k string) string {
	if ours, ok := keys[k]; ok {
		return ours
	}
	return strings.ReplaceAll(k, "-", "_")
}

// rendered converts raft's log attributes for slog. It renames keys, formats Stringers and
// hclog.Format values as text, and reduces a server to its id, because a JSON handler would print
// all its fields.
func rendered(args []any) []any {
	out := make([]any, len(args))
	for i, a := range args {
		if i%2 == 1 {
			out[i-1], out[i] = keyFor(args[i-1], out[i-1], a), logValue(a)
			continue
		}
		if k, ok := a.(string); ok {
			a = keyOf(k)
		}
		out[i] = a
	}
	return out
}

// keyFor picks the log attribute's key from the type of its value, because raft uses "from" for a
// server, an address or an index.
func keyFor(theirs, ours, value any) any {
	switch value.(type) {
	case *raft.Raft:
		return keySelf // raft uses the keys node, follower and leader for it
	case raft.ServerAddress:
		if ours == key.Node || theirs == "from" {
			return key.Address
		}
	case raft.Server, raft.ServerID:
		if theirs == "from" {
			return key.Node
		}
	}
	return ours
}

func logValue(value any) any {
	switch v := value.(type) {
	case raft.Server:
		return string(v.ID)
	case hclog.Format:
		if len(v) > 0 {
			if format, ok := v[0].(string); ok {
				return fmt.Sprintf(format, v[1:]...)
			}
		}
	case time.Duration, time.Time, error: // slog's handlers have their own form for these
	case fmt.Stringer:
		return fmt.Sprint(v)
	}
	return value
}
