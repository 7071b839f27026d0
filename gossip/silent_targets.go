package gossip

import (
	"errors"
	"maps"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"syscall"
)

// silentTargets has the join targets at which an agent may run although none was reached, each with
// the error of its latest attempt.
type silentTargets struct {
	mu  sync.Mutex // guards why
	why map[target]string
}

// note records an attempt to join a target. silence is nil if the target has answered.
func (s *silentTargets) note(t target, silence error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if silence == nil {
		delete(s.why, t)
		return
	}
	if s.why == nil {
		s.why = make(map[target]string)
	}
	s.why[t] = t.host + " (" + silence.Error() + ")"
}

// SilentTargets returns the join targets whose latest attempt got no answer, from the host or from
// the name server. Each text names the target and the error. A refused connection is an answer, and so
// is an unknown name. The channel of Changed does not report changes of this result.
func (p *Pool) SilentTargets() []string {
	p.silent.mu.Lock()
	defer p.silent.mu.Unlock()
	return slices.Sorted(maps.Values(p.silent.why))
}

// lookupIsSilent reports whether a failed lookup leaves open if the name exists. A local cache that
// cannot reach its own server reports a failure, which is no answer either.
func lookupIsSilent(err error) bool {
	var failed *net.DNSError
	return err != nil && (!errors.As(err, &failed) || !failed.IsNotFound)
}

// joinIsSilent reports whether a failed join leaves open if an agent runs at that address.
func joinIsSilent(at netip.AddrPort, err error) bool {
	if at.Addr().IsLoopback() && errors.As(err, new(*os.SyscallError)) {
		return false // such as ::1, which "localhost" names even on a host without IPv6
	}
	return err != nil && !errors.Is(err, syscall.ECONNREFUSED)
}
