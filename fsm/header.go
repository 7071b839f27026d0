package fsm

import "github.com/raftlock/raftlock/fsm/command"

// header is the part of the state that belongs to no session. State and View both embed it.
type header struct {
	index     uint64
	term      uint64
	clusterID string
	version   uint32
	// token, order and attachments are counters: the last fencing token, waiter arrival number and
	// attachment number issued.
	token       uint64
	order       uint64
	attachments uint64
	// voters is the target number of voters. It is 0 until a SetVoters command is applied, which
	// needs cluster version 2.
	voters uint32
	// ticks counts the Tick commands. It is 0 below cluster version 3. allRenewedAt is the count
	// when renewAll last renewed all plain leases.
	ticks, allRenewedAt uint64
	// raisedFrom is the token counter before the last RaiseTokens. leadSeconds is how far recoveries have
	// put the tokens ahead of the clock. Both are 0 below cluster version 5.
	raisedFrom, leadSeconds uint64
}

// Index returns the index of the last entry that was applied. Skipped (void) entries count too.
func (h *header) Index() uint64 { return h.index }

// Term returns the Raft term of the last applied Establish, the command that each new leader
// commits first.
func (h *header) Term() uint64 { return h.term }

// ClusterID returns the cluster's id. It is "" before the first Establish.
func (h *header) ClusterID() string { return h.clusterID }

// Version returns the cluster's version, which says which kinds of commands the cluster
// uses. It can be higher than command.VersionNewest, if a newer program has raised it.
func (h *header) Version() uint32 { return h.version }

// Token returns the token counter, which is the last token that was given out.
func (h *header) Token() uint64 { return h.token }

// LeadSeconds returns how far recoveries have put the tokens ahead of the clock. A leader adds it to
// its clock when the tokens jump.
func (h *header) LeadSeconds() uint64 { return h.leadSeconds }

// jumpedSince reports whether the counter has jumped since it gave out a token. Only a RaiseTokens
// leaves a mark. Every other jump shows by its size.
func (h *header) jumpedSince(token uint64) bool {
	return token <= h.raisedFrom || h.token-token >= command.TokenJump
}

// Voters returns the target number of voters: 1, 3, 5 or 7. It returns 0 as long as no SetVoters
// was applied.
func (h *header) Voters() uint32 { return h.voters }
