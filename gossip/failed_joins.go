package gossip

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"strings"
)

// joinError is a failed attempt to join the agent at one address.
type joinError struct {
	at  netip.AddrPort
	err error
}

func (e *joinError) Error() string { return e.err.Error() }
func (e *joinError) Unwrap() error { return e.err }

// simplifyJoinError makes one plain line of memberlist's error, which is a list with one entry.
func simplifyJoinError(err error) error {
	if err != nil && strings.Contains(err.Error(), "invalid msgType") {
		return errors.New("the port answers, but is not a gossip port")
	}
	return cmp.Or(errors.Unwrap(err), err)
}

// JoinProblem says why the last attempt to join a target failed, or returns "" if none did.
func (p *Pool) JoinProblem() string {
	failed := p.failedJoin()
	if failed == nil {
		return ""
	}
	if p.isForeign(failed) {
		return fmt.Sprintf("the last join of %s failed (it does not belong to this cluster)", failed.at) // the log and ForeignTargets have the long text
	}
	return fmt.Sprintf("the last join of %s failed (%s); %s", failed.at, failed, p.portHint(failed.at))
}

// failedJoin returns the error of a target whose last attempt failed, or nil. It prefers a target
// that has refused this agent, and then one with an unusual port, because other hosts may just not have started yet.
func (p *Pool) failedJoin() *joinError {
	var unusual, usual *joinError
	for _, t := range p.targets {
		stored, _ := p.joinErrors.Load(t)
		switch failed, _ := stored.(*joinError); {
		case failed == nil:
		case p.isForeign(failed):
			return failed
		case failed.at.Port() != p.usualPort():
			unusual = cmp.Or(unusual, failed)
		default:
			usual = cmp.Or(usual, failed)
		}
	}
	return cmp.Or(unusual, usual)
}

// usualPort returns the port of a join target that names none.
func (p *Pool) usualPort() uint16 { return p.cfg.portOf(target{}) }

// portHint says which port a join target needs.
func (p *Pool) portHint(at netip.AddrPort) string {
	hint := fmt.Sprintf("--join takes the other agent's gossip port (%d if you give none)", p.usualPort())
	if at.Port() != p.usualPort() {
		hint += ", not the peer port that status lists"
	}
	return hint
}
