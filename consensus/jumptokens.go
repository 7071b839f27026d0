package consensus

import (
	"cmp"
	"math"
	"time"

	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/telemetry/key"
)

// tokensAhead limits how far jumpTokens may advance the fencing token counter beyond its
// clock-based value. Without it, a cluster that restarts every few seconds would exhaust the tokens
// within a day. It allows about 2000 jumps, and one more every six days.
const tokensAhead = 1 << 51

// A jump ends at one of so many seconds, each of which is worth 2^21 tokens.
const (
	// clockSpread counts from the clock. It is shorter than a restore takes, so that the jump after a restore
	// ends above a forgotten one.
	clockSpread = 1 << 6
	// jumpSpread counts from the smallest jump that the state machine makes. It adds less than 2^36 tokens. More
	// would use up the margin of a recovery (fsm.View.Reborn).
	jumpSpread = 1 << 15
)

// jumpSeconds returns the time to put into a JumpTokens. The state machine jumps to that time's token, but at least
// by command.TokenJump. A restored disk that has forgotten a jump would repeat it exactly, so the time lies a random
// amount beyond both.
//
// The jump ends above one forgotten jump if that is clockSpread seconds old, and the clock is jumpSpread seconds past
// least. Otherwise it ends below it at most half the time, unless the clock was set back. The two meet at most once in
// clockSpread times. Their tokens meet more often if millions of grants follow them.
func (n *Node) jumpSeconds(token, now uint64) uint64 {
	least := (token+command.TokenJump)>>21 + 1
	return max(now+n.cfg.Random(clockSpread), least+n.cfg.Random(jumpSpread))
}

// jumpTokens advances the fencing token counter by a large step, away from the tokens of grants that a
// disk restore may have lost. It runs right after a new leader's Establish, if the leader or a
// server that voted for it had an unverified log. That includes a restarted single voter.
func (n *Node) jumpTokens(l *Leadership) error {
	if n.verification.unverifiedTerm.Load() != l.term && n.LogVerified() {
		return nil
	}
	now := n.cfg.Wall()
	clock := uint64(max(now.Unix(), 0))
	var token uint64
	n.machine.inspect(func(s *fsm.State) { token = s.Token() })
	seconds := n.jumpSeconds(token, clock)
	var reason string // if the jump is refused: the state machine knows no clock, and would blame the counter's limit
	switch {
	case clock<<21 > token+command.TokenJump:
		reason = "this host's clock is too far in the future: correct it"
	case token > clock<<21+tokensAhead:
		reason = "the counter is too far ahead of this host's clock: correct the clock if it is wrong. " +
			"Otherwise the voters have restarted very often, or a recovery or restore has raised the tokens very far"
		// With this invalid time, the state machine leaves the counter alone, but still restarts the
		// leases of sessionless locks.
		seconds = math.MaxUint64
	}
	out, err := n.apply(l, []*command.Command{{Kind: &command.Command_JumpTokens{JumpTokens: &command.JumpTokens{UnixSeconds: seconds}}}})
	if err != nil {
		return err
	}
	if r := out.Results[0]; r.GetCode() != command.Code_CODE_OK {
		n.log.Warn("cannot advance the fencing token counter after a restart of most voters",
			"reason", cmp.Or(reason, r.GetDetail()), "clock", now.UTC().Format(time.RFC3339), key.Token, token)
		return nil
	}
	n.log.Info("advanced the fencing token counter after a restart of most voters, in case a disk was restored from a backup",
		key.Term, l.term)
	n.verification.verified.Store(true)
	return nil
}
