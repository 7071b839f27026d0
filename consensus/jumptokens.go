package consensus

import (
	"math"

	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/telemetry/key"
)

// tokensAhead limits how far jumps may carry the token counter beyond the clock's value. It leaves
// room for 2048 jumps, and the clock catches up by one jump every six days. Without this limit, a
// cluster that restarts every few seconds would use up all tokens within a day.
const tokensAhead = 1 << 51

// jumpTokens makes the tokens of a new leadership jump if this server, or a server that gave it its
// vote, had not verified its log during the election. That includes a server that is the only voter
// and could ask no other. In these cases grants may have been forgotten, and no token may be given
// out twice. The jump is the first command of a leadership after its Establish.
func (n *Node) jumpTokens(l *Leadership) error {
	if n.memory.unverifiedTerm.Load() != l.term && n.LogVerified() {
		return nil
	}
	seconds := uint64(max(n.cfg.Wall().Unix(), 0))
	var token uint64
	n.machine.inspect(func(s *fsm.State) { token = s.Token() })
	if token > seconds<<21+tokensAhead {
		// Tokens have jumped too often. The state machine refuses a jump to this time, but still
		// restarts the plain leases.
		seconds = math.MaxUint64
	}
	out, err := n.apply(l, []*command.Command{{Kind: &command.Command_JumpTokens{JumpTokens: &command.JumpTokens{UnixSeconds: seconds}}}})
	if err != nil {
		return err
	}
	if r := out.Results[0]; r.GetCode() != command.Code_CODE_OK {
		n.log.Warn("cannot advance the fencing token counter after a restart of most voters", "reason", r.GetDetail(), key.Token, token)
		return nil
	}
	n.log.Info("advanced the fencing token counter after a restart of most voters, so that no token repeats even if a disk was restored from a backup", key.Term, l.term)
	n.memory.verified.Store(true)
	return nil
}
