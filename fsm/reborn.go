package fsm

import (
	"github.com/raftlock/raftlock/fsm/command"
)

// Reborn returns the first state of a new cluster that continues from this view, because the old
// cluster is lost or because the view comes from a backup. It keeps all sessions, holds and waits.
// It has no index and no term yet, and its next tokens and attachments are far above all that the
// old cluster can have given out.
//
// known is the highest LastNumber of all states that anybody still has, so that tokens rise
// even if the view is an old backup. It is 0 if there is no state but the view.
//
// unixSeconds is the time now. The same view may be used many times, as long as the calls are at
// least a second apart: then no token is given out twice, even if known is 0.
//
// voters is the target number of voters of the new cluster, if the state has none. It is 1, 3, 5 or
// 7. The new cluster starts with version 2 at least, because 0.1.0 cannot take part in one.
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

// LastNumber returns the higher one of the last token and the last attachment that were
// given out.
func (h *header) LastNumber() uint64 { return max(h.token, h.attachments) }

// farAbove returns the value from which a counter of a new cluster continues.
//
// The old cluster may have kept counting after the view was taken. Normally its counter is below
// the clock's value, which rises by 2^21 each second. But after a restart of a majority it jumps by
// 2^40, which is six days ahead (JumpTokens). So the result is above the clock's value too: by
// 2^40, for a clock that is wrong, and by a 256th of the clock's value, which is worth some 14
// jumps. The second part also makes the result higher with each second if the counter is ahead of
// the clock.
//
// It is above the known number too, but only by four jumps. The agent that knows that number
// may have missed the last restarts of a majority, but not many of them. If the number jumped
// further, a cluster in which somebody restores a backup each night, as an exercise, would use
// up its tokens.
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
