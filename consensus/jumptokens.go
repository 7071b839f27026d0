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
// within a day. It allows 2048 jumps, and one more every six days.
const tokensAhead = 1 << 51

// jumpTokens advances the fencing token counter by a large step, so that no token repeats even if a
// disk restore has lost grants. It runs right after a new leader's Establish, if the leader or a
// server that voted for it had an unverified log. That includes a restarted single voter.
func (n *Node) jumpTokens(l *Leadership) error {
	if n.verification.unverifiedTerm.Load() != l.term && n.LogVerified() {
		return nil
	}
	now := n.cfg.Wall()
	seconds := uint64(max(now.Unix(), 0))
	var token uint64
	n.machine.inspect(func(s *fsm.State) { token = s.Token() })
	var reason string // if the jump is refused: the state machine knows no clock, and would blame the counter's limit
	switch {
	case seconds<<21 > token+command.TokenJump:
		reason = "this host's clock is too far in the future: correct it"
	case token > seconds<<21+tokensAhead:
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
	n.log.Info("advanced the fencing token counter after a restart of most voters, so that no token repeats even if a disk was restored from a backup", key.Term, l.term)
	n.verification.verified.Store(true)
	return nil
}
