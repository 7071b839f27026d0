// Package orphans ends the sessions of processes that died while no agent watched them. After a
// restart, an agent cannot watch the processes that used it before, but the log still lists them
// with their sessions. So the agent checks whether these processes exist.
//
// If all processes of a session have certainly ended, the agent ends the session. If the session
// was resumed here, the agent removes only the ended processes from it (design section 6). In all
// other cases the session goes on until its lease runs out or a process resumes it.
package orphans

import (
	"context"
	"encoding/hex"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/agent/local/plain"
	"github.com/raftlock/raftlock/agent/local/session"
	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/internal/chore"
	"github.com/raftlock/raftlock/internal/telemetry/key"
)

const (
	// checkInterval is how often the processes that were still alive are checked again.
	checkInterval = 2 * time.Second
	// The agent polls the leader for unresumed sessions every listInterval while any remain. The
	// second poll comes after only listSoon, to catch commands that were in flight during the
	// restart.
	listInterval = 30 * time.Second
	listSoon     = 5 * time.Second
	// endsMax limits the concurrent commands that end sessions.
	endsMax = 64
)

// Config is what Run needs. All fields are required.
type Config struct {
	// Agent is this agent's name, and Incarnation is the random id of this run.
	Agent       string
	Incarnation uint64
	Clock       func() time.Duration
	// Gone reports whether a process that the log lists has certainly ended. It is called
	// from one goroutine.
	Gone     func(*command.Process) bool
	Leader   Leader
	Sessions Sessions
	Log      *slog.Logger
}

// Leader sends requests to the leader. *plain.Client implements it. If there is no leader, its methods wait.
type Leader interface {
	Query(context.Context, *linkpb.Query) (*linkpb.QueryAnswer, error)
	Propose(context.Context, *command.Command) (plain.Reply, error)
}

// Sessions gives access to the sessions attached to this agent. See *session.Host for the methods.
type Sessions interface {
	Knows(session.ID) bool
	Unwatched() []session.UnwatchedProcess
	RemoveUnwatched(session.UnwatchedProcess)
}

// Run ends orphaned sessions until ctx ends.
func Run(ctx context.Context, cfg Config) error {
	var left []*linkpb.SessionInfo // the sessions that nobody has resumed
	due := cfg.Clock()
	for lists := 0; ; {
		if now := cfg.Clock(); now >= due && (lists < 2 || len(left) > 0) {
			if all, ok := cfg.list(ctx); ok {
				left, lists = all, lists+1
				due = cfg.Clock() + listInterval
				if lists == 1 {
					due = cfg.Clock() + listSoon
				}
			}
		}
		left = cfg.endDead(ctx, left)
		for _, x := range cfg.Sessions.Unwatched() {
			if cfg.Gone(x.Process) {
				cfg.Sessions.RemoveUnwatched(x)
			}
		}
		select {
		case <-chore.After(checkInterval):
		case <-ctx.Done():
			return nil
		}
	}
}

// list asks the leader for the sessions that are attached to earlier runs of this agent. It returns
// false if ctx ended, or if the read was refused because of load.
func (cfg *Config) list(ctx context.Context) ([]*linkpb.SessionInfo, bool) {
	q := &linkpb.ListSessions{Agent: cfg.Agent, NotIncarnation: cfg.Incarnation}
	var all []*linkpb.SessionInfo
	for {
		r, err := cfg.Leader.Query(ctx, &linkpb.Query{Query: &linkpb.Query_Sessions{Sessions: q}})
		if err != nil || r.Refusal != 0 {
			return nil, false
		}
		all = append(all, r.Sessions...)
		if len(r.NextSession) == 0 {
			return all, true
		}
		q.After = r.NextSession
	}
}

// endDead ends the listed sessions whose processes have all ended. It returns the sessions
// that must be checked again later.
func (cfg *Config) endDead(ctx context.Context, all []*linkpb.SessionInfo) (left []*linkpb.SessionInfo) {
	var ends sync.WaitGroup
	var mu sync.Mutex // guards again
	var again []*linkpb.SessionInfo
	slots := make(chan struct{}, endsMax)
	for _, i := range all {
		switch {
		case cfg.Sessions.Knows(fsm.ID(i.Session)), i.LeaseOnExit, len(i.Processes) == 0:
		case !cfg.allGone(i.Processes):
			left = append(left, i)
		default:
			select {
			case slots <- struct{}{}:
			case <-ctx.Done():
				ends.Wait()
				return nil
			}
			ends.Go(func() {
				defer func() { <-slots }()
				if !cfg.end(ctx, i) {
					mu.Lock()
					again = append(again, i)
					mu.Unlock()
				}
			})
		}
	}
	ends.Wait()
	return append(left, again...)
}

func (cfg *Config) allGone(processes []*command.Process) bool {
	return !slices.ContainsFunc(processes, func(p *command.Process) bool { return !cfg.Gone(p) })
}

// end ends one orphaned session. The command carries the listed attachment number, so it has no
// effect if the session was resumed meanwhile. end returns false if the caller must retry: no
// answer came, or the session has more locks than one command can free.
func (cfg *Config) end(ctx context.Context, i *linkpb.SessionInfo) bool {
	r, err := cfg.Leader.Propose(ctx, &command.Command{
		Session: i.Session, Attachment: i.Attachment,
		Kind: &command.Command_End{End: &command.End{Reason: command.EndReason_END_REASON_EXITED}},
	})
	if err == nil && r.Code == command.Code_CODE_OK {
		cfg.Log.Info("ended a session whose processes have exited", key.Session, hex.EncodeToString(i.Session), key.Attachment, i.Attachment)
	}
	return err == nil && r.Limit != command.Limit_LIMIT_ENDED
}
