// Package grpcguard puts a guard in front of the methods of a gRPC server. It refuses a call
// whose fencing token is lower than the highest one seen for the same resource.
//
//	resource := func(method string, request any) (string, bool) {
//		r, writes := request.(*reports.WriteRequest)
//		return r.GetName(), writes // other methods need no token
//	}
//	server := grpc.NewServer(grpc.ChainUnaryInterceptor(grpcguard.Unary(tokens, resource)))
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
// # Streams
//
// The interceptor does not guard streams, because only their handler knows when a write has ended.
// That handler calls [Do] for each write:
//
//	err := grpcguard.Do(stream.Context(), tokens, request.GetName(), func(ctx context.Context) error {
//		return store.Write(ctx, request)
//	})
//	if err != nil {
//		return err
//	}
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
		err = Do(ctx, g, name, func(ctx context.Context) (err error) {
			reply, err = handle(ctx, request)
			return err
		})
		return reply, err
	}
}

// Do runs write under guard.Guard.Do, with the token of the call that ctx belongs to. In a stream, ctx is the
// stream's context. Do returns the error of write unchanged, or a refusal with one of this package's codes.
// Do not call it for the same resource from a handler that Unary guards, because it would wait for itself.
func Do(ctx context.Context, g *guard.Guard, resource string, write func(context.Context) error) error {
	token, err := tokenOf(ctx)
	if err != nil {
		return err
	}
	var written error // kept separate from the guard's error
	if err := g.Do(ctx, resource, token, func(ctx context.Context) error {
		written = write(ctx)
		return nil
	}); err != nil {
		return statusOf(err)
	}
	return written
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
	case errors.Is(err, guard.ErrStale):
		return status.Error(codes.FailedPrecondition, err.Error())
	case errors.Is(err, guard.ErrInvalid):
		return status.Error(codes.InvalidArgument, err.Error())
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return status.FromContextError(err).Err()
	}
	return status.Error(codes.Unavailable, err.Error())
}
