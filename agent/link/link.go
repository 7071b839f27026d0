package link

import (
	"context"
	"errors"

	"github.com/raftlock/raftlock/agent/link/linkpb"
)

// Aliases for the frame types, for use by other packages.
type (
	// Up is a frame from an agent to the leader.
	Up = linkpb.Up
	// Down is a frame from the leader to an agent.
	Down = linkpb.Down
)

// ErrRefused is wrapped by the error of a Dial if the other agent refused the link. The reason is
// in the Welcome that Dial also returns.
var ErrRefused = errors.New("link refused")

// Network is how an agent reaches the peer ports of other agents. In production it is
// gRPC over TCP. Tests use a simulated one. Dial and Ask also take a [Detour] as the address.
type Network interface {
	// Dial opens a link to the agent at addr. If that agent refuses, Dial returns its
	// Welcome and an error that wraps ErrRefused.
	Dial(ctx context.Context, addr string, hello *linkpb.Hello) (UpConn, *linkpb.Welcome, error)
	// Ask sends one question to the agent at addr and waits for its answer.
	Ask(ctx context.Context, addr string, q *linkpb.Question) (*linkpb.Answer, error)
	// Connect makes a new connection to addr, and closes it. It returns nil if the host accepts
	// the connection, even if the agent there is too busy to answer. If the host refuses it,
	// the error wraps syscall.ECONNREFUSED.
	Connect(ctx context.Context, addr string) error
	// Snapshot asks the agent at addr for a snapshot of the state, and passes its parts to onPart,
	// in order. If onPart returns an error, Snapshot returns it.
	Snapshot(ctx context.Context, addr string, q *linkpb.SnapshotRequest, onPart func(*linkpb.SnapshotPart) error) error
}

// UpConn is the agent's end of a link. The frames of one Send arrive in order, and
// together if they fit into one batch. Only one goroutine may send, and only one may
// receive. After an error the link cannot be used any more.
type UpConn interface {
	Send([]*Up) error
	Recv() ([]*Down, error)
	// Ping returns when the other agent has answered on the link's connection, or when ctx or the link
	// has ended. The answer needs neither a disk nor a quorum. Any goroutine may call Ping.
	Ping(ctx context.Context)
	// Close ends the link: Recv returns an error at both ends. Close is safe to repeat,
	// and safe to call from any goroutine.
	Close()
}

// DownConn is the leader's end of a link.
type DownConn interface {
	Send([]*Down) error
	Recv() ([]*Up, error)
	Close()
}

// Handler answers the links and questions that arrive at the peer port. The agent
// implements it.
type Handler interface {
	// Admit decides from the agent's Hello whether to accept a link. If the returned Welcome has a
	// refusal, the link is closed.
	Admit(hello *linkpb.Hello) *linkpb.Welcome
	// Link serves a link that was admitted, and returns when the link has ended. The
	// Welcome was sent before the call.
	Link(hello *linkpb.Hello, welcome *linkpb.Welcome, conn DownConn)
	// Answer answers one question. It must not block on Raft.
	Answer(ctx context.Context, q *linkpb.Question) (*linkpb.Answer, error)
	// Snapshot sends a snapshot of the state, in parts. It returns the error of send, if
	// there is one.
	Snapshot(ctx context.Context, q *linkpb.SnapshotRequest, send func(*linkpb.SnapshotPart) error) error
}
