package raftlock

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"

	"google.golang.org/grpc"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
)

// messageBytesMax is the largest message that an agent may send. It must be large,
// because after a reconnect the agent lists every wait and every hold of the session.
const messageBytesMax = 16 << 20

// windowBytes is the HTTP/2 flow control window of a stream, and of a connection.
const windowBytes = 1 << 20

// processKey is a random key by which the agent recognizes this process if the kernel cannot
// identify it. Other processes never send the key: a Pass does not contain it, and a forked child
// has no SDK goroutines.
var processKey = sync.OnceValue(func() []byte { return []byte(rand.Text()) })

// Stream is one session stream to an agent. One goroutine sends and another one receives.
// After an error the stream is dead. A message is not changed after it was sent.
type Stream interface {
	Send(*raftlockv1.SessionRequest) error
	Recv() (*raftlockv1.SessionResponse, error)
	// Close ends the stream, so that blocked calls of Send and Recv return an error. It
	// is safe to repeat and to call from any goroutine. It must not wait for the other
	// end.
	Close() error
}

// socketStream is a stream with a connection of its own. If streams shared a connection,
// gRPC would decide when to connect again, and the session could not control that.
type socketStream struct {
	raftlockv1.RaftLock_SessionClient
	cancel context.CancelFunc
	conn   *grpc.ClientConn
}

func dialSocket(ctx context.Context, path string) (Stream, error) {
	var dialErr atomic.Pointer[error] // gRPC would flatten the dial error into a string
	conn, err := newConn(func(ctx context.Context, addr string) (net.Conn, error) {
		conn, err := dialUnix(path)(ctx, addr)
		dialErr.Store(&err)
		if err != nil {
			return nil, err
		}
		return withPidfd(conn), nil
	})
	if err != nil {
		return nil, fmt.Errorf("dial %s: %w", path, err)
	}
	ctx, cancel := context.WithCancel(ctx)
	stream, err := raftlockv1.NewRaftLockClient(conn).Session(ctx)
	if err != nil {
		cancel()
		_ = conn.Close()
		if last := dialErr.Load(); last != nil && *last != nil {
			if denied := socketDenied(*last); denied != nil {
				return nil, denied
			}
			return nil, *last
		}
		return nil, fmt.Errorf("dial %s: %w", path, err)
	}
	return &socketStream{RaftLock_SessionClient: stream, cancel: cancel, conn: conn}, nil
}

// Recv returns an ErrRateLimited if the agent has refused the connection.
func (s *socketStream) Recv() (*raftlockv1.SessionResponse, error) {
	resp, err := s.RaftLock_SessionClient.Recv()
	if told := FromStatus(err); errors.Is(told, ErrRateLimited) {
		err = told
	}
	return resp, withSocketHint(err)
}

func (s *socketStream) Close() error {
	s.cancel()
	return s.conn.Close()
}
