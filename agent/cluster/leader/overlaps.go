package leader

import "github.com/raftlock/raftlock/fsm/command"

// Overlaps implements consensus.Leader. It lists the frequent commands that Admit can let pass
// without knowing all earlier ones. Not among them are those that Admit judges by the newest state or
// by the leases: reconciles, expiries and plain releases. A new kind waits, until it is listed here.
func (*Leader) Overlaps(c *command.Command) bool {
	switch k := c.GetKind().(type) {
	case *command.Command_Open, *command.Command_Join, *command.Command_Leave, *command.Command_Acknowledge,
		*command.Command_Acquire, *command.Command_Take, *command.Command_Release, *command.Command_Cancel,
		*command.Command_PlainAcquire, *command.Command_PlainTake, *command.Command_PlainRenew, *command.Command_Tick:
		return true
	case *command.Command_End:
		return k.End.GetReason() != command.EndReason_END_REASON_EXPIRED
	}
	return false
}
