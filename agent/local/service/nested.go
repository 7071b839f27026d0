package service

import (
	"github.com/raftlock/raftlock/agent/local/session"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

// nestedMax is how many of this host's waiters one read examines, because each takes several reads of /proc.
const nestedMax = 64

// markNested sets UnderHolder for this agent's waiters of a lock. runsUnder is session.Host.RunsUnder.
func markNested(l *api.LockInfo, agent string, runsUnder func(session.ID, []session.ID) bool) {
	// There is no pid for an anonymous run, for another tenant, and for a process that its agent cannot see.
	isLocal := func(at string, id []byte, pid int32) bool {
		return at == agent && len(id) == len(session.ID{}) && pid != 0
	}
	var holders []session.ID
	for _, h := range l.HeldBy {
		// A stale read does not tell a holder from one that is gone.
		holds := h.Process == api.Process_PROCESS_RUNNING || h.Process == api.Process_PROCESS_SILENT
		if holds && isLocal(h.Agent, h.Session, h.Pid) {
			holders = append(holders, session.ID(h.Session))
		}
	}
	left := nestedMax
	for _, w := range l.Queue {
		if len(holders) > 0 && left > 0 && isLocal(w.Agent, w.Session, w.Pid) && waitsForEachHolder(w, l) {
			w.UnderHolder = runsUnder(session.ID(w.Session), holders)
			left--
		}
	}
}

// waitsForEachHolder is false if the waiter could share the lock, or could get the permit of any of several holders.
func waitsForEachHolder(w *api.Waiter, l *api.LockInfo) bool {
	return w.Mode != l.Mode || w.Mode == api.Mode_MODE_EXCLUSIVE || w.Mode == api.Mode_MODE_PERMIT && len(l.HeldBy) == 1
}
