// Package key defines the attribute names that logs and spans share, so that a reader can
// match a log line with its span.
//
// The words are those of design section 2. A log attribute is the bare word, and a
// span's attribute has the prefix of this project before it ([SpanPrefix]). The package
// imports nothing, so any other package may use it.
package key

// Keys of log attributes.
const (
	// Component is the part of the agent that a line comes from.
	Component = "component"
	// Lock is a lock's name.
	Lock = "lock"
	// Session is a session's id in hexadecimal digits. Attachment is the number of its
	// current attachment to an agent.
	Session    = "session"
	Attachment = "attachment"
	// Token is the fencing token.
	Token = "token"
	// Owner is the name that the caller of a plain request gives itself.
	Owner = "owner"
	// Agent is an agent's name. Address is the address of its peer port.
	Agent   = "agent"
	Address = "address"
	// Node is a Raft server's id.
	Node = "node"
	// Cluster is a cluster's id.
	Cluster = "cluster"
	// Role is voter, standby, forwarder or fresh; State is Raft's follower,
	// candidate or leader.
	Role  = "role"
	State = "state"
	// Term is Raft's term. Index is an index of Raft's log.
	Term  = "term"
	Index = "index"
	// Candidate is the Raft server that asked for a vote, or that got one.
	Candidate = "candidate"
	// Leader is the Raft server that is the leader.
	Leader = "leader"
	// Reason gives the cause as one word out of a bounded set. Error is the text of an
	// error.
	Reason = "reason"
	Error  = "error"
	// TraceID and SpanID identify the span during which a line was logged.
	TraceID = "trace_id"
	SpanID  = "span_id"
)

// SpanPrefix is put before a key that names an attribute of a span.
const SpanPrefix = "raftlock."

// Keys of span attributes.
const (
	SpanLock    = SpanPrefix + Lock
	SpanSession = SpanPrefix + Session
	SpanToken   = SpanPrefix + Token
	SpanOwner   = SpanPrefix + Owner
	SpanTerm    = SpanPrefix + Term
	SpanIndex   = SpanPrefix + Index
	SpanLeader  = SpanPrefix + Leader
	SpanReason  = SpanPrefix + Reason
	// SpanOutcome is how an acquire ended. SpanPosition is its place in the queue.
	// SpanHolder is the start of the keys that describe the holder of the lock.
	// SpanCommands is how many commands shared one entry of the log.
	SpanOutcome  = SpanPrefix + "outcome"
	SpanPosition = SpanPrefix + "position"
	SpanHolder   = SpanPrefix + "holder"
	SpanCommands = SpanPrefix + "commands"
)
