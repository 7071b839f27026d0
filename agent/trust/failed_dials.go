package trust

import (
	"errors"

	"github.com/raftlock/raftlock/internal/shortage"
)

// failedDialsMax is how many addresses DialProblem remembers.
const failedDialsMax = 256

// DialProblem says why authentication failed on the last connection to addr, or returns "" if it did not.
// Callers that dial through gRPC need it, because gRPC keeps only the text of such an error.
func (g *Guard) DialProblem(addr string) string {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.failedDials[addr]
}

// Shortage returns the error of the last connection to any address if this host lacked the resources for it, or nil.
func (g *Guard) Shortage() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.shortage
}

// noteDial records the outcome of a connection to addr. err is nil if the peer has answered.
func (g *Guard) noteDial(addr string, err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.shortage = nil; shortage.Is(err) {
		g.shortage = err
	}
	if !errors.Is(err, ErrForeign) || errors.Is(err, errHungUp) {
		delete(g.failedDials, addr)
		return
	}
	if len(g.failedDials) >= failedDialsMax {
		clear(g.failedDials) // the addresses that matter are soon dialled again
	}
	g.failedDials[addr] = err.Error()
}
