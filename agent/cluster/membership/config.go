package membership

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"time"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/fsm/command"
)

// Limits on the texts that a peer may send.
const (
	nameBytesMax    = 255
	addressBytesMax = 512
	reasonLengthMax = 300
)

const (
	askTimeout = 2 * time.Second // for the answer to one question
	// roundPause is the retry interval during bootstrap: for asking the first voters to
	// agree, and for polling the founder (the bootstrapping agent) afterwards.
	roundPause = time.Second
	// promiseTimeout is how long a bootstrap attempt waits for all first voters to agree.
	// Agents that have agreed are blocked meanwhile. Up to 50% of jitter is added.
	promiseTimeout = 10 * time.Second
	// leaveOutTime is how long agents that did not agree to a bootstrap attempt are excluded
	// from the next attempts. If too few agents remain, the next attempt waits for this time.
	leaveOutTime = 15 * time.Second
	// warnInterval is the interval between repeated warnings about a problem that needs an
	// operator.
	warnInterval = 10 * time.Second
)

// Member is an entry of the gossip view. It is only a hint: no lasting decision is
// based on it alone.
type Member struct {
	// Name should be unique in the gossip pool. The agent with the lowest name bootstraps the
	// cluster. Of live agents with the same name, only the first in the view can be a first
	// voter.
	Name string
	// Address is the address of its peer port.
	Address string
	// GossipAddress is the agent's ip:port for gossip, or empty if unknown.
	GossipAddress string
	// ServerID is the random id that is stored in its data directory.
	ServerID string
	// ClusterID is the cluster id that the agent publishes, or empty if there is none.
	ClusterID string
	// Forwarder is true if the agent is configured never to vote.
	Forwarder bool
	// Expect is the agent's --expect, and Initial the Checksum of its --initial. Each is 0 if unknown.
	Expect  int
	Initial uint32
	// NoRaft: the agent says that it runs no Raft server now.
	NoRaft bool
	// Dead: gossip does not reach the agent any more.
	Dead bool
	// Incarnation is a random number that the agent generates at each start, so that a
	// restart changes the view.
	Incarnation uint64
}

// MayRunRaft reports whether the agent may be a voter or a standby.
func (m Member) MayRunRaft() bool { return !m.Forwarder && !m.NoRaft }

// View is what this agent knows of the gossip pool, itself included. Its methods are
// called from any goroutine. They must not block and must not call Bootstrap.
type View interface {
	Members() []Member
	// Changed returns a channel that is closed, or receives a value, as soon as Members
	// changes after this call.
	Changed() <-chan struct{}
}

// Store keeps data on disk that must survive a restart. Only one goroutine at a time
// calls it.
type Store interface {
	// Load returns nil for a key that was never saved.
	Load(key string) ([]byte, error)
	// Save is atomic, and the value is durable when it returns nil. After an error the state
	// on disk is unknown, so Bootstrap never calls Load or Save again.
	Save(key string, value []byte) error
}

// Asker sends one question to the agent at an address. It is called from several
// goroutines at once and must stop when ctx ends. It need not check which agent has
// answered; Bootstrap does that.
type Asker interface {
	Ask(ctx context.Context, address string, q *linkpb.Question) (*linkpb.Answer, error)
}

// Config is the configuration of a Bootstrap. Start from DefaultConfig.
type Config struct {
	// Name, Address (of the peer port) and ServerID identify this agent. The name must not
	// change during bootstrap.
	Name, Address, ServerID string
	// Expect is the number of voters that the cluster starts with: 1, 3 or 5. It must
	// be the same on every agent.
	Expect int
	// Initial, if not empty, names the cluster's first voters. It must have Expect names, and
	// be the same on every agent.
	Initial []string
	// Forwarder is true if this agent takes no part in bootstrap, and only joins an existing
	// cluster.
	Forwarder bool
	// JoinOnly is true if this agent takes part in bootstrap only on an administrator's order (Init). It may
	// vote in the cluster that it joins.
	JoinOnly bool
	// Version is the highest cluster version with which this agent can begin a cluster.
	Version uint32

	View  View
	Store Store
	Ask   Asker
	Log   *slog.Logger
	// Joins is true if the agent has join targets. It only changes what the agent says while it waits.
	Joins bool
	// ForeignTargets returns the join targets that answer, but do not belong to this cluster,
	// because they have another key, or none. Each text names the target and the reason.
	// complete is false until every target was tried once. ForeignTargets is called from any
	// goroutine and must not block. If it is nil, there are none.
	//
	// While there is such a target, this agent takes no part in bootstrap. Otherwise new
	// hosts with two different key files could form two clusters.
	ForeignTargets func() (found []string, complete bool)
	// SilentTargets returns the join targets from which nothing was heard, not even a refusal. Each
	// text names the target and the error. It must not block. If it is nil, there are none.
	SilentTargets func() []string
	// Rand is the source of cluster ids and of random delays. In production it must be
	// cryptographic. Only the goroutine that runs Run or Watch reads it.
	Rand io.Reader

	// Still is how long the set of eligible agents must be stable before this agent tries to
	// bootstrap a cluster. The default is 3 s.
	Still time.Duration
}

// DefaultConfig expects five voters.
func DefaultConfig() Config {
	return Config{Version: command.VersionNewest, Expect: 5, Still: 3 * time.Second}
}

// Validate reports all mistakes in the configuration at once.
func (c Config) Validate() error {
	var errs []error
	bad := func(is bool, format string, args ...any) {
		if is {
			errs = append(errs, fmt.Errorf(format, args...))
		}
	}
	bad(!fits(c.Name, nameBytesMax), "name must have 1 to %d bytes", nameBytesMax)
	bad(!fits(c.Address, addressBytesMax), "address must have 1 to %d bytes", addressBytesMax)
	bad(!fits(c.ServerID, nameBytesMax), "server id must have 1 to %d bytes", nameBytesMax)
	bad(c.Expect != 1 && c.Expect != 3 && c.Expect != 5, "expect is %d: it must be 1, 3 or 5", c.Expect)
	bad(len(c.Initial) > 0 && len(c.Initial) != c.Expect, "expect is %d, but the number of initial names is %d: they must be equal", c.Expect, len(c.Initial))
	for i, name := range c.Initial {
		bad(!fits(name, nameBytesMax), "initial name %q must have 1 to %d bytes", name, nameBytesMax)
		bad(slices.Contains(c.Initial[:i], name), "initial contains the name %q twice", name)
	}
	bad(c.View == nil || c.Store == nil || c.Ask == nil || c.Log == nil || c.Rand == nil,
		"View, Store, Ask, Log and Rand must not be nil")
	bad(c.Still <= 0, "Still must be positive, got %s", c.Still)
	return errors.Join(errs...)
}

func fits(s string, bytesMax int) bool { return s != "" && len(s) <= bytesMax }
