package link

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/raftlock/raftlock/agent/link/linkpb"
)

// Serve answers links and questions that arrive at listener until ctx ends or the
// listener fails. If ctx ended, it returns nil. It closes the listener and all
// connections, and returns after every call of handler has returned.
//
// Serve does not secure the connections: the listener returns secured ones (see NewMux).
func Serve(ctx context.Context, listener net.Listener, handler Handler) error {
	g := grpc.NewServer(
		grpc.MaxRecvMsgSize(MessageBytesMax),
		grpc.MaxConcurrentStreams(asksMax),
		grpc.MaxHeaderListSize(headerBytesMax),
		grpc.ConnectionTimeout(helloTimeout),
		grpc.KeepaliveParams(serverKeepalive),
		grpc.StaticStreamWindowSize(streamWindow),
		grpc.StaticConnWindowSize(connWindow),
		grpc.KeepaliveEnforcementPolicy(pingsAllowed),
		grpc.WaitForHandlers(true),
	)
	s := &server{handler: handler}
	linkpb.RegisterPeerServer(g, s)

	var stopper sync.WaitGroup
	stop, cancel := context.WithCancel(ctx)
	stopper.Go(func() {
		<-stop.Done()
		g.Stop()
	})
	err := g.Serve(listener)
	ended := ctx.Err() != nil
	cancel()
	stopper.Wait()
	s.links.Wait()
	if ended || err == nil {
		return nil
	}
	return fmt.Errorf("serve gRPC on the peer port: %w", err)
}

type server struct {
	linkpb.UnimplementedPeerServer
	handler Handler
	// links counts the calls of Handler.Link that are under way. Serve waits for them itself,
	// because they can outlive their gRPC handlers.
	links sync.WaitGroup
}

func (s *server) Ask(ctx context.Context, q *linkpb.Question) (*linkpb.Answer, error) {
	if err := checkQuestion(q); err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	a, err := s.handler.Answer(ctx, q)
	if err != nil {
		return nil, grpcError(err)
	}
	return a, nil
}

// Link serves one link. The Handler runs in its own goroutine, so that Close can make this method
// return: only that ends the gRPC stream and unblocks a pending Recv or Send.
func (s *server) Link(stream linkpb.Peer_LinkServer) error {
	c := &downConn{stream: stream, closed: make(chan struct{})}
	served := make(chan error, 1)
	s.links.Go(func() { served <- s.serve(c) })
	select {
	case err := <-served:
		return grpcError(err)
	case <-c.closed:
		return grpcError(c.why)
	}
}

func (s *server) serve(c *downConn) error {
	hello, err := c.hello()
	if err != nil {
		return err
	}
	welcome := s.handler.Admit(hello)
	if err := c.stream.Send(&linkpb.DownBatch{Welcome: welcome}); err != nil {
		return err
	}
	if welcome.GetRefusal() != linkpb.Welcome_REFUSAL_UNSPECIFIED {
		return nil
	}
	s.handler.Link(hello, welcome, c)
	c.end(ErrClosed)
	return c.why
}

// grpcError translates an error into gRPC's form, for the other end.
func grpcError(err error) error {
	if _, already := status.FromError(err); already {
		return err
	}
	switch {
	case errors.Is(err, ErrInvalid):
		return status.Error(codes.InvalidArgument, err.Error())
	case errors.Is(err, ErrClosed):
		return status.Error(codes.Unavailable, err.Error())
	case errors.Is(err, context.DeadlineExceeded):
		return status.Error(codes.DeadlineExceeded, err.Error())
	case errors.Is(err, context.Canceled):
		return status.Error(codes.Canceled, err.Error())
	}
	return status.Error(codes.Internal, err.Error())
}

// downConn is the leader's end of a link.
type downConn struct {
	stream linkpb.Peer_LinkServer
	once   sync.Once
	closed chan struct{}
	// why is the reason for closing. Read it only after the channel closed is closed.
	why error
}

// hello waits for the first batch, for at most helloTimeout. The limit is needed because
// the other end may answer the transport's pings and still never send a hello.
func (c *downConn) hello() (*linkpb.Hello, error) {
	late := time.AfterFunc(helloTimeout, func() { c.end(fmt.Errorf("%w: the agent sent no hello within %v", ErrInvalid, helloTimeout)) })
	defer late.Stop()
	first, err := c.stream.Recv()
	if err != nil {
		return nil, err
	}
	if len(first.Frames) > 0 {
		return nil, fmt.Errorf("%w: the agent sent frames before it was admitted", ErrInvalid)
	}
	return first.Hello, checkHello(first.Hello)
}

func (c *downConn) Send(frames []*Down) error {
	batches, err := split(frames)
	if err != nil {
		return err
	}
	for _, b := range batches {
		if c.isClosed() {
			return c.why
		}
		if err := c.stream.Send(&linkpb.DownBatch{Frames: b}); err != nil {
			return c.streamError(err)
		}
	}
	return nil
}

func (c *downConn) Recv() ([]*Up, error) {
	for !c.isClosed() {
		b, err := c.stream.Recv()
		if err != nil {
			return nil, c.streamError(err)
		}
		if err := checkBatch(b.Frames, b.Hello != nil, CheckUp); err != nil {
			c.end(err)
			return nil, err
		}
		if len(b.Frames) > 0 && !c.isClosed() {
			return b.Frames, nil
		}
	}
	return nil, c.why
}

func (c *downConn) Close() { c.end(ErrClosed) }

func (c *downConn) end(why error) {
	c.once.Do(func() {
		c.why = why
		close(c.closed)
	})
}

func (c *downConn) isClosed() bool {
	select {
	case <-c.closed:
		return true
	default:
		return false
	}
}

// streamError translates an error of the stream. After a local close it returns the reason for the
// close.
func (c *downConn) streamError(err error) error {
	if c.isClosed() {
		return c.why
	}
	return fmt.Errorf("%w: %w", ErrClosed, err)
}
