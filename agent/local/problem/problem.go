// Package problem lists an agent's own problems, and decides how the status and the gauge show them. Whether locks
// work and the agent is ready is for package health to judge. It starts no goroutine.
package problem

import (
	"cmp"
	"slices"
	"sync/atomic"

	"github.com/raftlock/raftlock/api/health"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

// Code identifies a kind of problem. Its value is its rank, with the most urgent first. Codes never leave the agent.
type Code int

// The codes.
const (
	DataDirectory Code = iota // it was deleted or replaced
	Duplicate                 // another agent runs on a copy of the data directory
	Rival                     // a recovered cluster and its old one both have a leader
	RecoveryWait              // a recovery waits for the old leases to end
	Recovery                  // a recovery needs an operator here
	RaftServer                // the leader has added this agent, but its server cannot start
	AddressLost               // the host no longer has the agent's address
	Certificate               // the dates of a certificate keep the agent from its leader
	TenantLink                // the servers refuse a tenant's sidecar, or it cannot reach them
	NoCluster                 // the agent has not found its cluster yet
	Isolated                  // it sees no other agent
	TwoClusters               // its gossip pool has more than one cluster
	TenantPrefix              // the tenant may not use the sidecar's prefix
	TenantMemory              // the tenant has used up its memory
	TenantToken               // the servers do not know the login token that is now in the file
	RestartFails              // with today's files, the agent would not start again
	count
)

// List has the text of each of an agent's problems by its code, and "" for those that it does not have.
type List [count]string

// Report returns the status's field doing, the warnings about the problems that doing hides, and the label "other" of
// the gauge raftlock_problem. serves says that the agent is known to be ready and to grant locks.
func (l List) Report(serves bool) (doing string, warnings []string, other bool) {
	for code := range count {
		switch text := l[code]; {
		case text == "":
		case doing == "" && (serves || code != RestartFails): // a later failure must not hide why locks fail now
			doing = text
		case l.warns(code, doing):
			warnings = append(warnings, text)
		}
	}
	return doing, warnings, l != List{}
}

// warns reports whether a problem that doing hides has a cause of its own, and lasts until an operator acts.
func (l List) warns(code Code, doing string) bool {
	switch code {
	case RecoveryWait, TenantLink, NoCluster, Isolated, TenantMemory, Certificate: // RestartFails repeats the last
		return false
	case RaftServer:
		return l[Duplicate] == ""
	case TwoClusters:
		return l[Rival] == "" && l[Recovery] == "" && l[NoCluster] != doing // their texts name the clusters
	}
	return true
}

// Doing returns the text of the most urgent problem that does harm now, or "".
func (l List) Doing() string {
	doing, _, _ := l.Report(false)
	return doing
}

// AddTo adds the report to a status that is otherwise complete. A problem outranks what its field Doing says.
func (l List) AddTo(s *api.StatusResponse) {
	v := health.Of(s)
	doing, warnings, _ := l.Report(v.Grants() && v.Ready())
	s.Doing, s.Warnings = cmp.Or(doing, s.Doing), slices.Concat(s.Warnings, warnings) // callers share the old slice
	s.Replaced = l[Recovery] != ""
}

// Board keeps the problems that are found in the background, such as those of files. It is safe for concurrent use.
type Board [count]atomic.Value

// Set reports a problem. An empty text ends it.
func (b *Board) Set(code Code, text string) { b[code].Store(text) }

// List returns the problems. b may be nil.
func (b *Board) List() (list List) {
	for code := 0; b != nil && code < len(b); code++ {
		list[code], _ = b[code].Load().(string)
	}
	return list
}
