// Package grpcguard puts a guard in front of the methods of a gRPC server. It refuses a call
// whose fencing token is lower than the highest one seen for the same resource.
//
//	resource := func(method string, request any) (string, bool) {
//		r, writes := request.(*reports.WriteRequest)
//		return r.GetName(), writes // other methods need no token
//	}
//	server := grpc.NewServer(
//		grpc.ChainUnaryInterceptor(grpcguard.Unary(tokens, resource)),
//		grpc.ChainStreamInterceptor(grpcguard.Stream(tokens, resource)))
//
// The client sends the token of its lock with each call:
//
//	token, err := lock.Token()
//	...
//	reply, err := client.Write(grpcguard.WithToken(ctx, token), request)
//
// A refused call never reaches the handler. These are the codes:
//
//	FailedPrecondition  the token is stale: the guard has seen a higher one, so the client must stop
//	InvalidArgument     the call has no token, or not a positive integer, or the resource's name is not allowed
//	Unavailable         the guard cannot check the token: its file failed, it was closed, or it is full
//
// # One at a time
//
// While the handler of a unary call runs, all other calls for the same resource wait. So no call
// with an older token can come in between. The handler's context has no deadline, and does not end
// when the caller leaves (see guard.Guard.Do). A handler that runs for 10 s is logged.
//
// A stream does not block other calls, because it can last for hours. Each message that the handler
// receives is checked, and the first stale one ends the stream. But the handler may still be
// processing a message when a newer holder's call arrives. To prevent that, call guard.Guard.Do in
// the handler.
//
// # What it does not promise
//
// The guard trusts the token. A client that invents a very high one locks all others out, so
// let the guard see only calls of clients that you trust. Package guard says what is remembered
// after a restart.
package grpcguard

import (
	"context"
	"errors"
	"strconv"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/raftlock/raftlock/sdk/go/guard"
)

// Key is the name of the metadata with the token, a decimal number.
const Key = "raftlock-token"

// Resource names what a request writes to, and reports whether the call needs a token at all.
// method is the full name, such as "/reports.Reports/Write". Use one resource for one lock:
// tokens of different locks cannot be compared.
type Resource func(method string, request any) (name string, guarded bool)

// WithToken returns a context for a call with this token.
func WithToken(ctx context.Context, token uint64) context.Context {
	md, _ := metadata.FromOutgoingContext(ctx)
	md = md.Copy()
	if md == nil {
		md = metadata.MD{}
	}
	md.Set(Key, strconv.FormatUint(token, 10))
	return metadata.NewOutgoingContext(ctx, md)
}

// Unary returns an interceptor that guards unary calls.
func Unary(g *guard.Guard, resource Resource) grpc.UnaryServerInterceptor {
	return func(ctx context.Context, request any, call *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (reply any, err error) {
		name, guarded := resource(call.FullMethod, request)
		if !guarded {
			return handle(ctx, request)
		}
		token, err := tokenOf(ctx)
		if err != nil {
			return nil, err
		}
		var handled error // the handler's error, kept separate from the guard's
		err = g.Do(ctx, name, token, func(ctx context.Context) error {
			reply, handled = handle(ctx, request)
			return nil
		})
		if err != nil {
			return nil, statusOf(err)
		}
		return reply, handled
	}
}

// Stream returns an interceptor that checks each message that a handler receives from a stream.
func Stream(g *guard.Guard, resource Resource) grpc.StreamServerInterceptor {
	return func(server any, stream grpc.ServerStream, call *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
		return handle(server, &guardedStream{stream, g, resource, call.FullMethod})
	}
}

type guardedStream struct {
	grpc.ServerStream
	guard    *guard.Guard
	resource Resource
	method   string
}

// RecvMsg hides a message from the handler if its token is stale.
func (s *guardedStream) RecvMsg(message any) error {
	if err := s.ServerStream.RecvMsg(message); err != nil {
		return err
	}
	name, guarded := s.resource(s.method, message)
	if !guarded {
		return nil
	}
	token, err := tokenOf(s.Context())
	if err != nil {
		return err
	}
	return statusOf(s.guard.Check(name, token))
}

func tokenOf(ctx context.Context) (uint64, error) {
	sent := metadata.ValueFromIncomingContext(ctx, Key)
	if len(sent) != 1 {
		return 0, status.Errorf(codes.InvalidArgument, "the call needs exactly one fencing token in the metadata %s, got %d", Key, len(sent))
	}
	token, err := strconv.ParseUint(sent[0], 10, 64)
	if err != nil {
		return 0, status.Errorf(codes.InvalidArgument, "the metadata %s must be a number, got %.40q", Key, sent[0])
	}
	return token, nil
}

func statusOf(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, guard.ErrStale):
		return status.Error(codes.FailedPrecondition, err.Error())
	case errors.Is(err, guard.ErrInvalid):
		return status.Error(codes.InvalidArgument, err.Error())
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return status.FromContextError(err).Err()
	}
	return status.Error(codes.Unavailable, err.Error())
}
