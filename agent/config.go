package agent

import (
	"context"
	"io"
	"log/slog"
	"time"

	"github.com/hashicorp/raft"
	"go.opentelemetry.io/otel/trace"

	"github.com/raftlock/raftlock/agent/cluster/membership"
	"github.com/raftlock/raftlock/agent/cluster/recovery"
	"github.com/raftlock/raftlock/agent/cluster/vitals"
	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/local/audit"
	"github.com/raftlock/raftlock/agent/local/session"
	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/consensus/hraft"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/internal/finding"
	"github.com/raftlock/raftlock/internal/telemetry"
)

// Gossip lists the other agents. Its answers may be stale or wrong, so they are only hints.
type Gossip interface {
	membership.View
	membership.Locator
	// Publish gossips this agent's Raft server id and its cluster id ("" if it has no cluster yet).
	// While serverID is empty, peers do not look for a Raft server here. If noRaft is true, this
	// agent runs no Raft server, and peers avoid asking it who leads.
	Publish(serverID, clusterID string, noRaft bool)
	// Claims returns the peer addresses of other agents that gossip this server id. They are only
	// hints, and may include an earlier run of this agent.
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
	// Incarnation is a random number, generated each time the agent starts.
	Incarnation uint64
	// Zone is the host's availability zone, or "" if unknown. Voters are spread across zones.
	Zone string
	// Machine is the Kubernetes node or hypervisor that the agent runs on, or "" if it shares none.
	Machine string
	// PreferLeader makes a leader without this setting hand over to this agent, if it votes.
	PreferLeader bool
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
	// Self reaches this agent at any address, without the network. If it is nil, Network is used for that.
	Self link.Network
	// Detours is true if Network can take detours, and the peer port relays them (see RelaysTo). Leave it
	// false unless all peers must prove their key.
	Detours bool
	Gossip  Gossip
	// Store is the data directory. It has the state files of packages membership and recovery, and
	// the test file that Progress writes.
	Store recovery.Disk
	// Open opens the Raft stores. It is called each time the Raft server starts, and so only on
	// Raft members.
	Open func() (*hraft.Stores, error)
	// Transport returns the transport for the Raft messages of the given server. It
	// must refuse messages that are meant for another server.
	Transport func(raft.ServerID) raft.Transport

	// Bootstrap is a template: New uses its Expect, Initial, Forwarder, join targets and durations,
	// and fills in the rest.
	Bootstrap membership.Config

	// Consensus is a template: the agent uses its timeouts and limits, and fills in the rest.
	Consensus consensus.Config
	Log       *slog.Logger

	// Gone reports whether a process recorded in the Raft log has certainly exited. After a
	// restart, the agent uses it to end the sessions of dead processes. Gone is called from one
	// goroutine and must be quick. If it is nil, no process counts as dead.
	Gone func(*command.Process) bool
	// Admit says whether an identity may open a session or acquire a lock now (see
	// session.Config). If it is nil, the answer is always yes.
	Admit func(identity, command string, pid int32) (later time.Duration, ok bool)
	// Policy is as in session.Config.
	Policy session.Policy
	// Limits describes what Admit allows, for the text of errors.
	Limits string

	// Tenants is nil if this agent serves no tenants.
	Tenants *TenantPort

	// Host measures the disk and the CPU.
	Host vitals.Host
	// Findings returns what the daemon finds on the host and in its settings. The agent reports the problems, and
	// takes the others as causes if it sees their symptoms. DialProblem says why authentication failed on the last
	// connection to an address, or returns "". NameOfStopped returns the name of an agent that has left the gossip
	// pool, or "". Each may be nil, and must be quick.
	Findings      func() finding.List
	DialProblem   func(address string) string
	NameOfStopped func(serverID string) string

	// TracerProvider creates the spans of requests and commits. If it is nil, this agent creates no
	// spans, but still propagates trace contexts.
	TracerProvider trace.TracerProvider

	// Metrics records the measurements. If it is nil, nothing is measured.
	Metrics *telemetry.Instruments

	// Audit receives the lock events of this host's applications, and on the leader those of tenants.
	// It may be nil, and must never block. Caller identifies the process behind a request without a session.
	Audit  func(audit.Event)
	Caller func(context.Context) audit.Caller
}
