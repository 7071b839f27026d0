package command

import "github.com/raftlock/raftlock/internal/names"

// The limits are constants. They are not configuration, because every replica must come
// to the same decision about a command. A limit can change only with the cluster's version,
// as WaitsAndHoldsMax did. Sizes are in bytes, times in nanoseconds.
const (
	// FormatEntry is the format of log entries. There is only this one.
	FormatEntry = 1
	// VersionFirst is the cluster version of a new state.
	VersionFirst = 1
	// VersionNewest is the highest cluster version that this program knows: it can apply
	// every kind of command that this version allows.
	VersionNewest = 6
	// VersionTicks is the first cluster version that has Tick.
	VersionTicks = 3
	// VersionLongMinimum is the first cluster version in which a minimum time can be changed, or be
	// longer than MinimumNanosMaxFirst.
	VersionLongMinimum = 4
	// VersionKeptUser is the first version in which a kept lock remembers the user of a plain hold.
	VersionKeptUser = 4
	// VersionTenants is the first version that accepts tenants.
	VersionTenants = 4
	// VersionSafeDefaults is the first version in which a plain owner has one acquire at a time, the
	// smallest number of permits limits a lock's holders, and tokens follow the clock.
	VersionSafeDefaults = 5
	// VersionPlainTry is the first version in which a plain try can be cancelled.
	VersionPlainTry = 6
	// VersionProgram is the first version in which a session has its program's name.
	VersionProgram = 6

	// EntryCommandsMax and EntryBytesMax limit one log entry. The state machine skips a larger
	// entry.
	EntryCommandsMax = 512
	EntryBytesMax    = 256 << 10

	SessionIDBytes  = 16
	AcquireIDBytes  = 16
	SecretHashBytes = 32
	NameBytesMax    = names.BytesMax
	BootIDBytesMax  = 128
	// ProgramBytesMax limits a program's name, so that a long queue fits into a read's answer.
	ProgramBytesMax = 64
	// MetadataBytesMax limits the metadata of one acquire: the sum of all keys and
	// values.
	MetadataBytesMax = 4 << 10

	TTLNanosMin = 200 * 1000 * 1000
	TTLNanosMax = 24 * 3600 * 1000 * 1000 * 1000

	// MinimumNanosMax limits a minimum time to the longest year. The kinds Take and PlainTake have
	// the limit MinimumNanosMaxFirst.
	MinimumNanosMax      = 366 * MinimumNanosMaxFirst
	MinimumNanosMaxFirst = 24 * 3600 * 1000 * 1000 * 1000

	// WaitersMax limits the number of waits in the queue of one lock.
	WaitersMax = 1 << 20
	// WaitsAndHoldsMax limits the sum of holds and waits of one session. The limit is shared
	// because granting a wait, which turns it into a hold, must never fail. At cluster version 1
	// the limit is WaitsAndHoldsMaxFirst; see WaitsAndHoldsMaxAt.
	WaitsAndHoldsMax      = 1 << 17
	WaitsAndHoldsMaxFirst = 4096
	// EndedMax limits how many waits and holds one command ends, so that it does not block Apply
	// for long. No session can reach it at cluster version 1.
	EndedMax = 8192
	// SessionsMax limits the sessions of one identity.
	SessionsMax = 16384
	// ProcessesMax limits the processes of one session.
	ProcessesMax = 64
	// HoldersMax limits the holders of a shared lock, and the permits of a semaphore.
	HoldersMax = 4096
	// TenthsAll is the value of Elapse.Tenths at which a minimum time is over.
	TenthsAll = 10
	// TickNanos is the time that one Tick represents.
	TickNanos = 2 * 1000 * 1000 * 1000
	// PlainRequestsMax limits the request ids of a plain hold, and below version 5 the waits of one owner for one lock.
	PlainRequestsMax = 64

	// AnswersMax limits the answers that a session has not acknowledged (cached answers and ended
	// acquires). A session with this many can only acknowledge, release, cancel, end, reconcile,
	// join, leave and resume, until it has acknowledged some.
	AnswersMax = 1024
	// AnswersHardMax is the number of unacknowledged answers at which a session's release answers
	// are no longer cached, and a cancel that overtakes its acquire is refused.
	AnswersHardMax = 4096
	// AnswersResumeMax is the number of unacknowledged answers at which even a resume is refused. A
	// client that sends acknowledgements never reaches it.
	AnswersResumeMax = 16384
	// SinglesMax limits a session's selective acknowledgements (those above its cumulative one).
	// Further ones are ignored, and a command that lists more than SinglesMax is invalid.
	SinglesMax = 4096
	// NamedMax limits the requests that one reconcile can list, so that it fits into one log entry.
	NamedMax = 8192
	// PageNamedMax limits the requests that one page of a reconcile can list, so that the answer,
	// with a lock name for each, fits into one frame between agents.
	PageNamedMax = 4096

	// TokenLimit is the exclusive upper limit of tokens. Every token is exact as a float64, which
	// is how many JSON and SQL clients read numbers.
	TokenLimit = 1 << 53
	// TokenReserve is the number of tokens that are reserved for acquires that wait
	// already. When only this many are left, new acquires are refused.
	TokenReserve = 1 << 32
	// TokenJumpMax is the highest token at which a jump may end.
	TokenJumpMax = TokenLimit - 2*TokenReserve
	// LeadSecondsMax limits the lead of the tokens over the clock, to 34 years. With more, the clock would
	// soon use up the tokens.
	LeadSecondsMax = 1 << 30
	// TokenJump is the minimum amount by which a JumpTokens raises the counter.
	TokenJump = 1 << 40
)

// WaitsAndHoldsMaxAt returns how many waits and holds one session can have at a cluster
// version.
func WaitsAndHoldsMaxAt(version uint32) uint32 {
	if version < 2 {
		return WaitsAndHoldsMaxFirst
	}
	return WaitsAndHoldsMax
}
