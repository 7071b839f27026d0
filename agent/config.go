package agent

import (
	"context"
	"io"
	"log/slog"
	"time"

	"github.com/hashicorp/raft"
	"go.opentelemetry.io/otel/trace"

	"github.com/raftlock/raftlock/agent/audit"
	"github.com/raftlock/raftlock/agent/membership"
	"github.com/raftlock/raftlock/agent/recovery"
	"github.com/raftlock/raftlock/agent/session"
	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/consensus/hraft"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/link"
	"github.com/raftlock/raftlock/telemetry"
)

// Gossip tells which other agents exist. Its answers may be old or wrong: they are
// hints only.
type Gossip interface {
	membership.View
	membership.Locator
	// Publish tells the other agents which Raft server this agent is, and to which
	// cluster it belongs. clusterID is empty as long as it belongs to none. While
	// serverID is empty, the others do not look for a Raft server here. noRaft says that
	// this agent runs none, so that nobody asks it who leads.
	Publish(serverID, clusterID string, noRaft bool)
	// Claims returns the peer addresses of other agents that say they are that Raft
	// server. These are hints: an earlier run of this same agent may be among them.
	Claims(serverID string) []string
	// Join merges this agent's gossip pool with that of the agent at a gossip address.
	Join(ctx context.Context, gossipAddress string) error
}

// Config is what New needs to make an Agent. All fields are required unless their
// comment says otherwise.
type Config struct {
	// Name is unique among agents. Address is where other agents reach the peer port.
	Name    string
	Address string
	// Incarnation is a random number, drawn anew each time the agent starts.
	Incarnation uint64
	// Zone says where the host is. Voters are spread over the zones. Empty: unknown.
	Zone string
	// Software is the version of this program, as shown in the status. It may be empty.
	Software string
	// Joins is true if the agent has join addresses, so it can expect to find others soon after it
	// starts.
	Joins bool
	// ReplaceAfter is how long a voter must be unreachable before another agent replaces it; 0
	// means never. Only the leader's value counts.
	ReplaceAfter time.Duration
	// ReplaceSooner is true if the operator did not set ReplaceAfter. An unreachable voter is then
	// replaced after ten seconds if a starting agent is waiting for it.
	ReplaceSooner bool
	// Clock reads the host's CLOCK_BOOTTIME. Wall is the wall clock, for display only.
	Clock func() time.Duration
	Wall  func() time.Time
	// Rand is the source of ids. In production it must be cryptographically secure.
	Rand io.Reader

	Network link.Network
	Gossip  Gossip
	// Store is the data directory. It has the small files of packages membership and
	// recovery, and the one that Progress writes.
	Store recovery.Disk
	// Open opens the Raft stores. It is called each time the Raft server starts, so only
	// if this agent is a Raft member.
	Open func() (*hraft.Stores, error)
	// Transport returns the transport for the Raft messages of the given server. It
	// must refuse messages that are meant for another server.
	Transport func(raft.ServerID) raft.Transport

	// Bootstrap is a template: New uses its Expect, Initial, Forwarder, Strangers and durations,
	// and fills in the rest.
	Bootstrap membership.Config

	// Consensus is a template: the agent uses its timeouts and limits, and fills in the rest.
	Consensus consensus.Config
	Log       *slog.Logger

	// Gone reports whether a process that the log lists has certainly ended. After a
	// restart the agent ends the sessions of dead processes on this proof. Gone is
	// called from one goroutine and must be quick. If it is nil, no process is ever
	// proven dead.
	Gone func(*command.Process) bool
	// Admit says whether an identity may open a session or acquire a lock now (see
	// session.Config). If it is nil, the answer is always yes.
	Admit func(identity string) (later time.Duration, ok bool)
	// Policy is as in session.Config.
	Policy session.Policy
	// Limits describes what Admit allows, for the text of errors.
	Limits string

	// DiskHangs reports whether a write to the data directory hangs. UDPProblem returns a message
	// if gossip's packets are blocked, or "". NameOfStopped returns the name of an agent that has
	// left the gossip pool, or "". Each may be nil, and must be quick.
	DiskHangs     func() bool
	UDPProblem    func() string
	NameOfStopped func(serverID string) string

	// TracerProvider makes the spans of requests and of commits. If it is nil, this
	// agent makes no spans, but still passes on the trace contexts of others.
	TracerProvider trace.TracerProvider

	// Metrics records the measurements. If it is nil, nothing is measured.
	Metrics *telemetry.Instruments

	// Audit receives the lock events of this host's applications. It may be nil, and must never
	// block. Caller identifies the process behind a request without a session.
	Audit  func(audit.Event)
	Caller func(context.Context) audit.Caller
}
