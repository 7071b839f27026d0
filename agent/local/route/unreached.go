package route

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/internal/finding"
)

const (
	// unreachedAfter is how long the leader must be unreachable before a warning is logged. An
	// ordinary failover takes less.
	unreachedAfter = 1500 * time.Millisecond
	// namedMax limits the addresses listed in one warning.
	namedMax = 5
)

// noteUnreached records why no leader is reachable; "" means that a leader is reachable. It logs
// one warning when the outage has lasted for unreachedAfter.
func (s *search) noteUnreached(what string) {
	switch {
	case what == "":
		s.failingSince, s.failureLogged = time.Time{}, false
	case s.failingSince.IsZero():
		s.failingSince = time.Now()
	case !s.failureLogged && time.Since(s.failingSince) >= unreachedAfter:
		s.failureLogged = true
		s.cfg.Log.Warn("no leader is reachable", "reason", what)
	}
}

// failure describes the addresses that failed in a poll that led to no link, or returns "".
func (p *poll) failure(quorum bool) string {
	at := p.leader.address
	if at == "" && slices.Contains(p.failed, p.named.address) {
		at = p.named.address
	}
	switch {
	case at != "" && (p.leader.address == "" || p.noLink):
		return finding.NamedLeaderSilent.New(finding.Values{"address": at}).Text
	case quorum || len(p.failed) == 0:
		return ""
	}
	failed := slices.Sorted(slices.Values(p.failed))
	if len(failed) > namedMax {
		failed = append(failed[:namedMax], "...")
	}
	return "too few voters answer: cannot reach " + strings.Join(failed, ", ")
}

// namedLeader notices that the servers keep naming a leader from which a tenant's sidecar hears nothing.
type namedLeader struct {
	mu          sync.Mutex // guards the rest
	address     string     // "": none has been named since the last answer of a leader
	first, last time.Time  // when address was named
	overdue     bool
}

// named notes whom a server has named; "" means nobody. It returns true when the same leader has first been named for
// longer than patience. One server without a leader does not outweigh the others.
func (n *namedLeader) named(address string, patience time.Duration) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if address == "" && time.Since(n.last) < patience {
		return false
	}
	if address != n.address {
		n.address, n.first, n.overdue = address, time.Now(), false
	}
	before := n.overdue
	n.last, n.overdue = time.Now(), address != "" && time.Since(n.first) >= patience
	return n.overdue && !before
}

// forget is called when a leader has answered.
func (n *namedLeader) forget() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.address, n.overdue = "", false
}

// unreached names the leader that cannot be reached, or returns nil.
func (n *namedLeader) unreached() *finding.Finding {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.overdue {
		return nil
	}
	return finding.NamedLeaderSilent.New(finding.Values{"address": n.address})
}

// isUnreachable reports whether an attempt to make a link failed without an answer.
func isUnreachable(err error) bool {
	return err != nil && !errors.Is(err, link.ErrRefused) && !errors.Is(err, context.Canceled)
}
