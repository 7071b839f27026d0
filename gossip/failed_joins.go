package gossip

import (
	"cmp"
	"errors"
	"net"
	"net/netip"
	"os"
	"strings"
	"syscall"

	"github.com/raftlock/raftlock/internal/finding"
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

// JoinProblem says why the last attempt to join a target failed, or returns nil if none did.
func (p *Pool) JoinProblem() *finding.Finding {
	t, failed := p.failedJoin()
	if failed == nil {
		return nil
	}
	target := t.describe(failed.at)
	switch timeout, _ := errors.AsType[net.Error](failed); {
	case outsideValidity(failed), shortage.Is(failed):
	case p.isForeign(failed):
		// It may be a host of this cluster with a newer key. The log and ForeignTargets have the long text.
		return finding.JoinRefused.New(finding.Values{"target": target})
	case timeout != nil && timeout.Timeout():
		return finding.JoinTimedOut.New(finding.Values{"target": target, "error": failed})
	case !nothingListens(failed):
		return finding.JoinPort.New(finding.Values{"target": target, "error": failed, "port": p.usualPort()})
	}
	return finding.JoinFailed.New(finding.Values{"target": target, "error": failed})
}

// nothingListens reports whether the system has refused a connection, so that nothing points to another kind of port.
func nothingListens(err error) bool {
	return errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, syscall.EHOSTUNREACH) || errors.Is(err, syscall.ENETUNREACH) ||
		errors.Is(err, os.ErrPermission)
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
