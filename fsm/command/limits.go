package command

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
	VersionNewest = 3
	// VersionTicks is the first cluster version that has Tick.
	VersionTicks = 3

	// EntryCommandsMax and EntryBytesMax limit one log entry. A larger entry is void.
	EntryCommandsMax = 512
	EntryBytesMax    = 256 << 10

	SessionIDBytes  = 16
	SecretHashBytes = 32
	NameBytesMax    = 512
	BootIDBytesMax  = 128
	// MetadataBytesMax limits the metadata of one acquire: the sum of all keys and
	// values.
	MetadataBytesMax = 4 << 10

	TTLNanosMin = 200 * 1000 * 1000
	TTLNanosMax = 24 * 3600 * 1000 * 1000 * 1000

	// WaitersMax limits the number of waits in the queue of one lock.
	WaitersMax = 1 << 20
	// WaitsAndHoldsMax limits the sum of holds and waits of one session. They share one limit
	// because a wait becomes a hold when another session frees the lock, and this cannot be
	// refused. At cluster version 1 the limit is WaitsAndHoldsMaxFirst; see WaitsAndHoldsMaxAt.
	WaitsAndHoldsMax      = 1 << 17
	WaitsAndHoldsMaxFirst = 4096
	// EndedMax limits the waits and holds that one command ends, because no other command is
	// applied meanwhile. At cluster version 1 no session has as many.
	EndedMax = 8192
	// SessionsMax limits the sessions of one identity.
	SessionsMax = 16384
	// ProcessesMax limits the processes of one session.
	ProcessesMax = 64
	// HoldersMax limits the holders of a lock that several can hold at once, and the permits
	// that a request can name.
	HoldersMax = 4096
	// TenthsAll is the value of Elapse.Tenths at which a minimum time is over.
	TenthsAll = 10
	// TickNanos is the time that one Tick represents.
	TickNanos = 2 * 1000 * 1000 * 1000
	// PlainRequestsMax limits the waiting requests of one owner for one lock.
	PlainRequestsMax = 64

	// AnswersMax limits the answers that a session has not acknowledged (cached answers
	// and gone acquires). A session with this many can only acknowledge, release,
	// cancel, end, reconcile, join, leave and resume, until it has acknowledged some.
	AnswersMax = 1024
	// AnswersHardMax: with this many unacknowledged answers, a session can no longer
	// cancel an acquire that has not arrived yet, and the answer to a release is no
	// longer cached.
	AnswersHardMax = 4096
	// AnswersResumeMax: with this many unacknowledged answers, a session cannot even be
	// resumed. A client that acknowledges anything at all never gets there.
	AnswersResumeMax = 16384
	// SinglesMax limits the single sequences above the mark that are acknowledged. If a
	// session has this many, further ones are ignored and count as not acknowledged.
	// One command that lists more than this is invalid.
	SinglesMax = 4096
	// NamedMax limits the sequences that one reconcile can name. A reconcile is one
	// command, so it must fit into one log entry.
	NamedMax = 8192
	// PageNamedMax limits the sequences that one page of a reconcile can name. The answer
	// to a page has the names of that many locks, and fits into one frame of a link.
	PageNamedMax = 4096

	// TokenLimit is higher than every token. Up to this value, programs that read
	// numbers from JSON or SQL as floating point lose no digit.
	TokenLimit = 1 << 53
	// TokenReserve is the number of tokens that are reserved for acquires that wait
	// already. When only this many are left, new acquires are refused. A JumpTokens
	// that would leave fewer than twice this number is refused.
	TokenReserve = 1 << 32
	// TokenJump is the least amount by which a JumpTokens raises the counter.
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
