package uds

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/grpc"

	"github.com/raftlock/raftlock/uds/limit"
)

// Defaults of Config.
const (
	ConnectionsDefault       = 2048
	FirstBytesTimeoutDefault = 5 * time.Second
	StopTimeoutDefault       = 2 * time.Second
)

// filesPerConnection is the share of the limit on open files for each connection. A connection needs
// up to two, and the rest is left for the agent's other work.
const filesPerConnection = 4

// MessageBytesMax is the largest size of a gRPC message from a client. The size of answers
// is up to their handlers.
const MessageBytesMax = 4 << 20

// Config says how a Server listens and serves. Exactly one of Path and Listener must be
// set. Every other field may be zero, which means its default.
type Config struct {
	// Path is the path of the socket file. Listen makes it absolute. Its directory must
	// exist. Any user who may write to that directory can replace the socket.
	Path string
	// Mode is the mode of the socket file, default 0660. A user needs write permission
	// on the file to connect.
	Mode os.FileMode
	// Group is the name or number of the group that gets the socket file (see GroupID).
	// If it is empty, the file gets the same group as any other new file of this
	// process.
	Group string
	// Listener is a Unix socket that is already open. It is served instead of Path.
	// Run closes it, and does not change its file, owner or mode.
	Listener net.Listener

	// Kernel identifies the processes that connect. If it is nil, Listen makes one with NewKernel.
	Kernel *Kernel
	// Log gets messages for operators. If it is nil, they are dropped.
	Log *slog.Logger
	// Register adds the agent's gRPC services. Listen calls it once, and adds the
	// health and reflection services itself.
	Register func(grpc.ServiceRegistrar)
	// GRPC are further options of the gRPC server, for example to measure its calls.
	GRPC []grpc.ServerOption
	// Refused counts a refusal with the name of the API's reason. rpc is a gRPC method, or "connection" for a
	// client that is not served. It must not block.
	Refused func(rpc, reason string)
	// HTTP handles HTTP/1.1 requests. If it is nil, every request is answered with
	// status 501.
	HTTP http.Handler
	// Lines serves a connection whose first byte is "{". It must return soon after ctx has ended.
	// ctx works with PeerFrom and limit.Count. If Lines is nil, such connections go to HTTP.
	Lines func(ctx context.Context, c net.Conn)
	// Position returns a number that never falls, in which Departure says when a caller went. It is
	// called for each request, and must return at once.
	Position func() uint64

	// Connections is the maximum number of connections. The default is 2048, or a
	// quarter of the files that this process may open if that is less. One user may
	// have three quarters of them. Another 16 are reserved for root and the agent's own user.
	Connections int
	// Memory limits the memory of each user's requests and answers. If it is nil, Listen
	// makes one with limit.MemoryDefault.
	Memory *limit.Memory
	// NeverRefused are the full names of gRPC methods that are served even if their user has
	// reached the limit on memory or on calls. Health checks always are.
	NeverRefused []string
	// FirstBytesTimeout is how long a new connection may stay silent, default 5 s.
	FirstBytesTimeout time.Duration
	// StopTimeout is how long calls may go on after Run's ctx has ended, default 2 s.
	// Then they are cancelled. A stream delays the stop by the whole timeout unless its handler ends
	// it. The timeout starts up to a second late if a new connection has not had its first answer yet.
	StopTimeout time.Duration
}

// Validate reports everything that is wrong with c at once.
func (c Config) Validate() error {
	var errs []error
	if (c.Path == "") == (c.Listener == nil) {
		errs = append(errs, errors.New("exactly one of Path and Listener must be set"))
	}
	if c.Listener != nil && c.Listener.Addr().Network() != "unix" {
		errs = append(errs, fmt.Errorf("listener at %s: %w", c.Listener.Addr(), errNotUnix))
	}
	return errors.Join(errs...)
}

func (c Config) withDefaults() Config {
	c.Mode = cmp.Or(c.Mode, 0o660)
	if c.Kernel == nil {
		c.Kernel = NewKernel()
	}
	c.Log = cmp.Or(c.Log, slog.New(slog.DiscardHandler))
	if c.Memory == nil {
		c.Memory = limit.NewMemory(limit.MemoryDefault, c.Log)
	}
	if c.Refused == nil {
		c.Refused = func(_, _ string) {}
	}
	if c.HTTP == nil {
		c.HTTP = http.HandlerFunc(notImplemented)
	}
	if c.Connections == 0 {
		c.Connections = min(ConnectionsDefault, DescriptorsMax()/filesPerConnection)
	}
	c.FirstBytesTimeout = cmp.Or(c.FirstBytesTimeout, FirstBytesTimeoutDefault)
	c.StopTimeout = cmp.Or(c.StopTimeout, StopTimeoutDefault)
	return c
}

// DescriptorsMax is how many files this process may have open. A connection needs up to two: its
// socket and a pidfd.
func DescriptorsMax() int {
	var files unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &files); err != nil {
		return 1024
	}
	return int(min(files.Cur, 1<<30))
}
