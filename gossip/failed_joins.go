package gossip

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"syscall"

	"github.com/raftlock/raftlock/internal/shortage"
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
	// memberlist itself refuses a known kind of message that is no state, and has no value for that error.
	if err != nil && strings.Contains(err.Error(), "invalid msgType") {
		return errNotGossip
	}
	return cmp.Or(errors.Unwrap(err), err)
}

// JoinProblem says why the last attempt to join a target failed, or returns "" if none did.
func (p *Pool) JoinProblem() string {
	t, failed := p.failedJoin()
	if failed == nil {
		return ""
	}
	if outsideValidity(failed) {
		return fmt.Sprintf("the last join of %s failed (%s)", t.describe(failed.at), failed)
	}
	if p.isForeign(failed) {
		// It may be a host of this cluster with a newer key. The log and ForeignTargets have the long text.
		return fmt.Sprintf("the last join of %s failed (it answers, but the handshake fails: compare keys and certificates)",
			t.describe(failed.at))
	}
	text := fmt.Sprintf("the last join of %s failed (%s)", t.describe(failed.at), failed)
	if shortage.Is(failed) {
		return text
	}
	if t.isName() {
		text += "; check the addresses to which that name resolves"
	}
	if failed.at.Port() != p.usualPort() || !hostIsSilent(failed) {
		text += "; " + p.portHint(failed.at)
	}
	return text
}

// hostIsSilent reports whether nothing has answered at an address, so that nothing points to a wrong port.
func hostIsSilent(err error) bool {
	timeout, ok := errors.AsType[net.Error](err)
	return ok && timeout.Timeout() || errors.Is(err, syscall.EHOSTUNREACH) || errors.Is(err, syscall.ENETUNREACH)
}

// isName reports whether the target is a host name, and not an IP address.
func (t target) isName() bool {
	_, err := netip.ParseAddr(t.host)
	return err != nil
}

// describe returns an address of the target for a message, after the name that has resolved to it.
func (t target) describe(at netip.AddrPort) string {
	if t.isName() {
		return t.host + " at " + at.String()
	}
	return at.String()
}

// failedJoin returns a target whose last attempt failed and its error, which is nil if there is none. It
// prefers a target that has refused this agent, and then one with an unusual port, because other hosts may just not
// have started yet.
func (p *Pool) failedJoin() (found target, err *joinError) {
	for _, t := range p.targets {
		stored, _ := p.joinErrors.Load(t)
		switch failed, _ := stored.(*joinError); {
		case failed == nil:
		case p.isForeign(failed):
			return t, failed
		case err == nil, err.at.Port() == p.usualPort() && failed.at.Port() != p.usualPort():
			found, err = t, failed
		}
	}
	return found, err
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
