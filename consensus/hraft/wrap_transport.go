package hraft

import "github.com/hashicorp/raft"

// preVoting is what a server needs of a transport.
type preVoting interface {
	raft.Transport
	raft.WithPreVote
}

// transport wraps the real transport. It holds answers back until this server's own disk is ready (early_vote.go,
// early_append.go), and has workarounds for library bugs, each in a fault_*.go file.
type transport struct {
	preVoting
	of *Raft
}

// Close closes the inner transport, if that can be closed. raft looks for this method.
func (t transport) Close() error {
	if c, ok := t.preVoting.(raft.WithClose); ok {
		return c.Close()
	}
	return nil
}
