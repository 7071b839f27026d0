package gossip

import (
	"net/netip"
	"slices"
	"sync"
)

// knownAddresses has the result of each join target's latest lookup, so that watching a target needs none.
type knownAddresses struct {
	mu sync.Mutex // guards of, and the maps in it
	of map[target]lookedUp
}

// lookedUp is the result of one lookup.
type lookedUp struct {
	failed bool
	// answers has the addresses. It is true for one that answers although it is no member, such as a load balancer
	// or a foreign target.
	answers map[netip.AddrPort]bool
}

// resolved records a lookup. The addresses of the very first count as answering, until their first dial has ended.
func (k *knownAddresses) resolved(t target, l targetAddresses, err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	before, again := k.of[t]
	now := lookedUp{failed: err != nil, answers: make(map[netip.AddrPort]bool)}
	for _, at := range slices.Concat(l.inView, l.missing) {
		now.answers[at] = before.answers[at] || !again
	}
	k.of[t] = now
}

// dialled records whether an address has answered.
func (k *knownAddresses) dialled(t target, at netip.AddrPort, answered bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if _, current := k.of[t].answers[at]; current {
		k.of[t].answers[at] = answered
	}
}

// forgetAnswers makes all addresses of a target count as down, until they answer again.
func (k *knownAddresses) forgetAnswers(t target) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for at := range k.of[t].answers {
		k.of[t].answers[at] = false
	}
}

// isDown reports whether nobody is known to answer at an address that is no member.
func (k *knownAddresses) isDown(t target, at netip.AddrPort) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return !k.of[t].answers[at]
}

// review returns the addresses at which the view has members, and whether the lookup has failed or another address is
// down. It clears the recorded answer at each member's address. So when that member leaves the view, the address
// counts as down at once, without another dial.
func (k *knownAddresses) review(t target, v *view) (members []netip.AddrPort, down bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	l := k.of[t]
	down = l.failed
	for at, answers := range l.answers {
		if v.reachable[at] {
			members, l.answers[at] = append(members, at), false
		} else if !answers {
			down = true
		}
	}
	return members, down
}
