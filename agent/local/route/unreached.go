package route

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/raftlock/raftlock/link"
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
	if at == "" && slices.Contains(p.failed, p.named) {
		at = p.named
	}
	switch {
	case at != "" && (p.leader.address == "" || p.noLink):
		return "cannot reach the leader at " + at + ": check that host, and the firewalls between here and there, and look for lost packets or a full link"
	case quorum || len(p.failed) == 0:
		return ""
	}
	failed := slices.Sorted(slices.Values(p.failed))
	if len(failed) > namedMax {
		failed = append(failed[:namedMax], "...")
	}
	return "too few voters answer: cannot reach " + strings.Join(failed, ", ")
}

// isUnreachable reports whether an attempt to make a link failed without an answer.
func isUnreachable(err error) bool {
	return err != nil && !errors.Is(err, link.ErrRefused) && !errors.Is(err, context.Canceled)
}
