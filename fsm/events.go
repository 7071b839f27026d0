package fsm

import "github.com/raftlock/raftlock/fsm/command"

// ID names a session. For a client's session it is 128 random bits that the client
// made. For a plain session it is the hash of owner and lock.
type ID = [16]byte

// EventKind is the kind of an Event.
type EventKind uint8

// The kinds of events. Each comment ends with the list of fields that the event sets.
// Session is always set.
const (
	// EventOpened: a new session was opened. Attachment and Incarnation (both 0 for a
	// plain session), TTLNanos.
	EventOpened EventKind = iota + 1
	// EventResumed: a session has a new attachment. Attachment, Incarnation, TTLNanos;
	// WasAttachment and WasIncarnation are those of the attachment before.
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
	// EventGone: a hold was taken away or given back, and its client did not ask for
	// that itself. Examples are a forced release with Now, and a release that the
	// leader made for a revoked hold. Attachment, Incarnation, Seq, Token, Lock, Gone.
	EventGone
	// EventRevoked: a hold was marked as revoked, so its holder must give it up.
	// Attachment, Incarnation, Seq, Token, Lock, TTLNanos.
	EventRevoked
	// EventEnded: the session has ended. Attachment, Incarnation, Reason.
	EventEnded
	// EventAsked: somebody asked the holder to give a lock up. The hold goes on. Attachment,
	// Incarnation, Seq, Token, Lock, By, Text.
	EventAsked
	// EventTimed: a hold with a minimum time began, and the leader has to measure that time.
	// Attachment, Incarnation, Seq, Token, Lock, LeastNanos.
	EventTimed
)

// Event is an effect of a command that must be reported to somebody other than the
// proposer of the command: to the leader's leases, or to the agent that the session is
// attached to.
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
	// Mode and Permit are those of a hold.
	Mode   command.Mode
	Permit uint32
	// By and Text say who wants the lock, and why. A revocation can have them too.
	By, Text string
}

// Outcome is the effect of one log entry. Results and Events have one element for each
// command, in the order of the commands: Events[i] are the events of command i.
type Outcome struct {
	Index uint64
	// Void: the entry was made under another term, has an unknown format, is out of range, cannot
	// be decoded, or was applied already. It changed nothing, except that Index rises if the entry
	// is new.
	Void    bool
	Results []*command.Result
	Events  [][]Event
	// Changes are those of all commands together, in their order.
	Changes []Change
}
