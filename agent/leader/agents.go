package leader

import (
	"cmp"
	"slices"
	"time"

	"github.com/raftlock/raftlock/link/linkpb"
)

// Agent is an agent that has a link to this leader, and what it has said of itself.
type Agent struct {
	Name        string
	Incarnation uint64
	// Server describes the Raft server that the agent runs or could run. It is nil for an agent
	// that is too old to report it, and such an agent cannot become a Raft member.
	Server *linkpb.HelloServer
	// LastBeat is when the last heartbeat arrived, on this leader's clock. Before the first
	// one, it is when the link was made.
	LastBeat time.Duration
	// Applied is how far the agent's Raft server has applied the log; 0: it runs none.
	Applied uint64
	// Leaving is true if the agent is being drained, so that another one should take its vote.
	// LeavingSince is when the drain began, on this leader's clock.
	Leaving      bool
	LeavingSince time.Duration
	// Starting: the agent has not been ready since its start, and waits for AnnounceReady.
	Starting bool
	// Marked is the highest cluster version for which the agent's data directory is marked.
	// A program that does not know this version refuses to start on that directory.
	Marked uint32
}

// Agents returns the agents that have a link to this leader, in the order of their names.
//
// An agent that was just restarted can be in the list twice, until its old link has broken.
// Two agents that run on copies of one data directory have the same server id.
func (l *Leader) Agents() []Agent {
	l.mu.Lock()
	defer l.mu.Unlock()
	out := make([]Agent, 0, len(l.links))
	for _, d := range l.links {
		out = append(out, Agent{
			Name: d.hello.Agent, Incarnation: d.hello.Incarnation, Server: d.hello.Server, LastBeat: d.heardAt,
			Applied: d.heard.GetApplied(), Leaving: d.heard.GetLeaving(), Marked: d.heard.GetMarked(),
			LeavingSince: d.leavingSince, Starting: d.heard.GetStarting(),
		})
	}
	slices.SortFunc(out, func(a, b Agent) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Incarnation, b.Incarnation))
	})
	return out
}

// Announce sets what this leader tells agents in the answers to their heartbeats: whether
// their Raft server is a member, and for which cluster version a member has to mark its data
// directory. The keys of members are the server ids in Raft's configuration. Announce keeps
// the map, so the caller must not change it afterwards. Before the first call, the answers
// say nothing about membership.
func (l *Leader) Announce(members map[string]bool, mark uint32) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if mark > l.mark {
		// Raising the cluster version waits for all marks, so send the new one now instead of at
		// the next heartbeat.
		for _, d := range l.links {
			if d.heard != nil {
				d.answerLastBeat()
			}
		}
	}
	l.members, l.mark = members, mark
}

// AnnounceReady tells each starting agent, by incarnation, what it is waiting for, or "" if it is
// ready. An agent is not ready until it has been told so.
func (l *Leader) AnnounceReady(awaits map[uint64]string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for incarnation, what := range awaits {
		if d := l.links[incarnation]; d != nil && d.heard != nil && d.awaits != what {
			d.awaits = what
			d.answerLastBeat()
		}
	}
}

// beatAnswer makes the answer to a heartbeat.
func (d *downlink) beatAnswer(number uint64) *linkpb.BeatAnswer {
	l := d.leader
	a := &linkpb.BeatAnswer{Number: number, Applied: l.replica.AppliedIndex()}
	l.mu.Lock()
	defer l.mu.Unlock()
	if d.heard.GetStarting() {
		a.Awaits = d.awaits
	}
	if l.members == nil || d.hello.Server == nil {
		return a
	}
	a.Membership, a.Mark = linkpb.Membership_MEMBERSHIP_NONE, l.mark
	if l.members[d.hello.Server.Id] {
		a.Membership = linkpb.Membership_MEMBERSHIP_MEMBER
	}
	return a
}
