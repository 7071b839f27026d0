package fsm

import "github.com/raftlock/raftlock/fsm/command"

// ID identifies a session: 128 random bits chosen by the client, or for a plain session the hash of
// owner and lock name.
type ID = [16]byte

// EventKind is the kind of an Event.
type EventKind uint8

// The kinds of events. Each comment ends with the list of fields that the event sets.
// Session is set in all but EventUntimed.
const (
	// EventOpened: a new session was opened. Attachment and Incarnation (both 0 for a
	// plain session), TTLNanos.
	EventOpened EventKind = iota + 1
	// EventResumed: a session was attached to an agent again, under a new attachment number.
	// Attachment, Incarnation, TTLNanos; WasAttachment and WasIncarnation are those of the
	// attachment before.
	EventResumed
	// EventTTL: the TTL of a client's session changed. Attachment, Incarnation,
	// TTLNanos.
	EventTTL
	// EventRenewed: the holder or a waiter of a plain session sent another request,
	// which renews the session. TTLNanos.
	EventRenewed
	// EventGranted: an acquire that waited was granted, because another command freed
	// the lock. (An acquire that is granted at once makes no event; its own result says
	// so.) Attachment, Incarnation, Seq, Token, Lock.
	EventGranted
	// EventGone: a hold ended without a release from its client, for example by a forced release,
	// or when the leader released a revoked hold. Attachment, Incarnation, Seq, Token, Lock, Gone.
	EventGone
	// EventRevoked: a hold was marked as revoked, so its holder must give it up.
	// Attachment, Incarnation, Seq, Token, Lock, TTLNanos.
	EventRevoked
	// EventEnded: the session has ended. Attachment, Incarnation, Reason.
	EventEnded
	// EventAsked: somebody asked the holder to give a lock up. The hold goes on. Attachment,
	// Incarnation, Seq, Token, Lock, By, Text.
	EventAsked
	// EventTimed: a hold's minimum time began, and the leader must start a timer for it, in place of
	// any that the hold has. Attachment, Incarnation, Seq, Token, Lock, LeastNanos, Changes.
	EventTimed
	// EventUntimed: a minimum time ended before it was over, and the leader can drop its timer.
	// Token, Lock.
	EventUntimed
)

// Event is a side effect of a command. It is reported to the leader's lease table or to the
// session's agent, whereas the result goes to the proposer.
type Event struct {
	Kind           EventKind
	Session        ID
	Attachment     uint64
	Incarnation    uint64
	WasAttachment  uint64
	WasIncarnation uint64
	TTLNanos       uint64
	Seq            uint64
	Token          uint64
	Lock           string
	Gone           command.Gone
	Reason         command.EndReason
	LeastNanos     uint64
	// Changes is as in TimedHold.
	Changes uint64
	// Mode and Permit are the hold's mode and permit number.
	Mode   command.Mode
	Permit uint32
	// By and Text say who asked for the lock or revoked it, and why.
	By, Text string
}

// Outcome is the effect of one log entry. Results and Events have one element for each
// command, in the order of the commands: Events[i] are the events of command i.
type Outcome struct {
	Index uint64
	// Void is true if the entry was skipped: it was proposed in another term, has an unknown
	// format, is too large, cannot be decoded, or was applied already. Only the applied index can
	// have changed.
	Void    bool
	Results []*command.Result
	Events  [][]Event
	// Changes lists the lock changes of all commands, in order.
	Changes []Change
	// Waits does the same for the queues.
	Waits []WaitChange
}
