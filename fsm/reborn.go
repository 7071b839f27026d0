package fsm

import (
	"github.com/raftlock/raftlock/fsm/command"
)

// Reborn returns the initial state of a new cluster recovered from this view, after the loss of the
// old cluster or from a backup. It keeps all sessions, holds and waits, and resets the index and
// term. The token and attachment counters jump far above any value that the old cluster can have
// issued.
//
// known is the highest LastNumber of any surviving state, or 0 if there is only this view. It keeps
// tokens rising even if the view is an old backup.
//
// unixSeconds is the current time. A later recovery from the same view starts from a higher counter,
// even if known is 0. But its first leader adds a jump of varying size, so its tokens can still be lower.
//
// voters is the target number of voters of the new cluster, if the state has none. It is 1, 3, 5 or
// 7. The new cluster starts with version 2 at least, which a target number of voters needs.
func (v *View) Reborn(clusterID string, unixSeconds, known uint64, voters uint32) *View {
	h := v.header
	h.clusterID, h.index, h.term = clusterID, 0, 0
	h.token = farAbove(h.token, unixSeconds, known)
	h.attachments = farAbove(h.attachments, unixSeconds, known)
	h.renewAll()
	h.version = max(h.version, 2)
	if h.voters == 0 {
		h.voters = voters
	}
	return &View{header: h, tables: v.tables}
}

// LastNumber returns the maximum of the token counter and the attachment counter.
func (h *header) LastNumber() uint64 { return max(h.token, h.attachments) }

// farAbove returns the start value for a recovered cluster's token or attachment counter.
//
// The result must exceed whatever the old cluster issued after the view was taken. A counter
// normally stays below the clock value, unixSeconds * 2^21, but each restart of a majority adds a
// jump of 2^40 (six days of clock value; see JumpTokens). The result is the larger of counter and
// clock value, plus 2^40 for clock error, plus 1/256 of the clock value (about 14 jumps). The last
// term also makes the result grow each second when the counter is ahead of the clock.
//
// The result also exceeds known by four jumps, in case the agent that reported known missed a few
// restarts of a majority. A larger margin would exhaust the tokens of a cluster that is restored
// from a backup every night as a drill.
func farAbove(counter, unixSeconds, known uint64) uint64 {
	const limit = command.TokenLimit - 2*command.TokenReserve
	clock := min(unixSeconds, limit>>21) << 21
	next := max(counter, clock) + command.TokenJump + clock>>8
	if next > limit {
		// The clock is wrong by many years, or nearly all numbers are used up.
		next = counter + command.TokenJump
	}
	if known = min(known, command.TokenLimit-1); known > 0 {
		next = max(next, known+4*command.TokenJump)
	}
	return max(counter, known, min(next, limit))
}
