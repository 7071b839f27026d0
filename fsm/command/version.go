package command

import "math"

// KindVersion returns the lowest cluster version that allows commands of c's kind. If
// this program does not know the kind, the result is higher than every version.
//
// The leader refuses a command whose kind needs a higher version than the cluster has,
// before the command reaches the log. The state machine checks it again, so that
// replicas with different versions of the program agree.
func KindVersion(c *Command) uint32 {
	switch c.GetKind().(type) {
	case *Command_Establish, *Command_Open, *Command_Resume, *Command_SetTtl,
		*Command_Acquire, *Command_Release, *Command_Cancel, *Command_End,
		*Command_Reconcile, *Command_Acknowledge, *Command_Join, *Command_Leave,
		*Command_Revoke, *Command_PlainAcquire, *Command_PlainRenew,
		*Command_PlainRelease, *Command_PlainCancel, *Command_JumpTokens,
		*Command_SetVersion:
		return 1
	case *Command_SetVoters, *Command_ReconcilePage, *Command_Take, *Command_PlainTake, *Command_Convert, *Command_Elapse,
		*Command_Reclaim, *Command_Describe:
		return 2
	case *Command_Tick:
		return VersionTicks
	case *Command_LongTake, *Command_LongPlainTake, *Command_SetMinimum, *Command_ElapseChanged:
		return VersionLongMinimum
	default:
		return math.MaxUint32
	}
}
