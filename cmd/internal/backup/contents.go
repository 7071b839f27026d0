package backup

import (
	"encoding/hex"
	"io"
	"iter"
	"time"

	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// Contents summarizes a backup.
type Contents struct {
	ClusterID string `json:"cluster_id"`
	// Version is the cluster's version.
	Version uint32 `json:"version"`
	// Index and Term identify the last log entry in the backup.
	Index uint64 `json:"index"`
	Term  uint64 `json:"term"`
	// Token is the last fencing token that was given out.
	Token uint64 `json:"token"`
	// Voters is the configured number of voters, or 0 if the backup does not record it.
	Voters uint32 `json:"voters"`
	// Sessions is the number of client sessions. Sessionless requests are not counted.
	Sessions int `json:"sessions"`
	// Locks are the locks that were held, sorted by name.
	Locks []raftlock.LockInfo `json:"locks"`
	// Returning says for how long a restore brings each hold back, the longest first.
	Returning []Returning `json:"-"`
}

// Read reads a whole backup. If the backup is invalid, the error wraps ErrDamaged.
func Read(from io.Reader) (*Contents, error) {
	s, err := fsm.Restore(from)
	if err != nil {
		return nil, err
	}
	c := &Contents{
		ClusterID: s.ClusterID(), Version: s.Version(), Index: s.Index(), Term: s.Term(),
		Token: s.Token(), Voters: s.Voters(), Locks: []raftlock.LockInfo{},
	}
	s.Sessions(func(i fsm.SessionInfo) bool {
		if !i.Plain {
			c.Sessions++
		}
		return true
	})
	c.Returning = returning(s)
	view := s.View()
	for l := range locksOf(view) {
		c.Locks = append(c.Locks, lockInfo(l, view))
	}
	return c, nil
}

// locksOf yields the held locks, sorted by name.
func locksOf(view *fsm.View) iter.Seq[fsm.LockInfo] {
	return func(yield func(fsm.LockInfo) bool) {
		for page, next := view.List(fsm.Filter{}); ; page, next = view.List(fsm.Filter{After: next}) {
			for _, l := range page {
				if !yield(l) {
					return
				}
			}
			if next == "" {
				return
			}
		}
	}
}

func lockInfo(l fsm.LockInfo, view *fsm.View) raftlock.LockInfo {
	out := raftlock.LockInfo{
		Name: l.Lock, Held: true, Token: l.Holder.Token, Owner: l.Holder.Owner, Agent: l.Holder.Agent, User: view.User(l.Holder),
		Waiters: l.Waiters, Revoked: l.Revoked, TTL: time.Duration(l.TTLNanos), Metadata: map[string]string{},
		Shared: l.Holder.Mode == command.Mode_MODE_SHARED, Permit: permitOf(l.Holder), PID: int(l.PID), Command: l.Command,
	}
	if l.Holders > 1 {
		out.Holders = l.Holders
	}
	for i, h := range l.HeldBy {
		out.HeldBy = append(out.HeldBy, holder(h, l.Commands[i], view))
	}
	if !l.Plain {
		out.Session = hex.EncodeToString(l.Holder.Session)
	}
	for _, p := range l.Metadata {
		out.Metadata[p.Key] = p.Value
	}
	return out
}

// holder describes one of several holders, as a stale read does.
func holder(h *command.Holder, program string, view *fsm.View) raftlock.Holder {
	out := raftlock.Holder{Owner: h.Owner, Agent: h.Agent, User: view.User(h), Token: h.Token, Permit: permitOf(h), Command: program}
	if len(h.Session) == 0 {
		out.Process = "gone"
	} else if session, _ := view.Session(fsm.ID(h.Session)); !session.Plain {
		out.Session = hex.EncodeToString(h.Session)
	}
	return out
}

// permitOf returns the number of a holder's permit, or nil if the lock is not a semaphore.
func permitOf(h *command.Holder) *int {
	if h.Mode != command.Mode_MODE_PERMIT {
		return nil
	}
	return new(int(h.Permit))
}
