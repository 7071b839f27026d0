package leader

import (
	"strings"
	"time"

	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/telemetry/key"
)

// ownerWarningEvery is the least time between two warnings of warnOfSharedOwner about one lock.
const ownerWarningEvery = time.Minute

// warnOfSharedOwner warns if a plain acquire has joined a hold or a wait that its owner began through another
// agent. Such a request is not refused, because it may be a retry.
// It reads the state machine, so the caller must not hold Leader.mu.
func (l *Leader) warnOfSharedOwner(c *command.Command, r *command.Result) {
	p := command.PlainAcquireOf(c)
	if p == nil || r.Code != command.Code_CODE_OK {
		return
	}
	var first fsm.SessionInfo
	var exists bool // a later command of the same entry may have ended the session
	l.replica.Inspect(func(s *fsm.State) { first, exists = s.Session(fsm.PlainID(p.Owner, p.Lock)) })
	if exists && agentName(first.Identity) != agentName(p.Identity) && l.ownerWarnings.Allow(p.Lock) {
		l.log.Warn("one owner has asked for a lock through two agents: if these are two jobs, both get the lock, so give each run its own owner",
			key.Lock, p.Lock, key.Owner, p.Owner, "user", p.Identity, "first_user", first.Identity)
	}
}

// agentName returns the agent's name in an identity such as "uid:1000@web-1".
func agentName(identity string) string {
	_, agent, _ := strings.Cut(identity, "@")
	return agent
}
