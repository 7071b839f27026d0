package uds

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/tap"

	"github.com/raftlock/raftlock/uds/limit"
)

// userCallsMax is how many gRPC calls of one user may be unfinished, on all connections
// together. The limit exceeds what the limits on sessions and requests allow. The calls' goroutines
// do not count toward the user's memory limit.
const userCallsMax = 20 << 10

// callsMax is HTTP/2's limit on the calls of one connection. It must not come before the other limits: further
// calls wait in the client without an error, and releases and renewals wait with them.
const callsMax = 2 * userCallsMax

const (
	// headerFieldBytes is the memory overhead of one header field, in addition to its text.
	headerFieldBytes = 64
	// endedCallBytes is the memory that a call uses between its handler's return and the write of its
	// status.
	endedCallBytes = 4 << 10
)

// calls counts the unfinished gRPC calls of each user, and decides which new ones are refused.
type calls struct {
	most         int
	neverRefused []string
	mu           sync.Mutex // guards users
	users        map[uint32]int
}

func newCalls(neverRefused []string) *calls {
	return &calls{most: userCallsMax, neverRefused: neverRefused, users: make(map[uint32]int)}
}

// callKey is the key of the meteredCall in the context of a gRPC call.
type callKey struct{}

// begin counts a call when its header arrives. If a limit is reached, begin stores the error for
// admit to return. Returning it here would leak the call's timer in grpc-go until the client's
// deadline.
func (l *calls) begin(ctx context.Context, info *tap.Info) (context.Context, error) {
	m := meterFrom(ctx)
	c := m.newest // only this goroutine writes it
	c.open = m.conn.bound()
	ctx = m.account.Context(context.WithValue(ctx, callKey{}, c))
	header := len(info.FullMethodName)
	for name, values := range info.Header {
		for _, value := range values {
			header += len(name) + len(value) + headerFieldBytes
		}
	}
	err := l.enter(m.peer.UID)
	if err == nil {
		c.add(header - callBytes)
		context.AfterFunc(ctx, func() {
			l.leave(m.peer.UID)
			c.add(endedCallBytes)
		})
		err = limit.Full(ctx)
	} else {
		c.add(header)
	}
	m.refused = err != nil
	if err != nil && !slices.Contains(l.neverRefused, info.FullMethodName) {
		c.refusal = rateLimited(err)
	}
	return ctx, nil
}

func (l *calls) enter(uid uint32) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.users[uid] >= l.most {
		return fmt.Errorf("this user has %d unfinished calls, which is the limit: finish or cancel some", l.most)
	}
	l.users[uid]++
	return nil
}

func (l *calls) leave(uid uint32) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.users[uid]--; l.users[uid] == 0 {
		delete(l.users, uid)
	}
}

const reasonRateLimited = "RATE_LIMITED"

// rateLimited returns a RATE_LIMITED error in the API's format, so that an SDK knows that the request
// was not applied.
func rateLimited(why error) error {
	st := status.New(codes.ResourceExhausted, why.Error())
	if detailed, err := st.WithDetails(&errdetails.ErrorInfo{Reason: reasonRateLimited, Domain: "raftlock", Metadata: map[string]string{"applied": "no"}}); err == nil {
		st = detailed
	}
	return st.Err()
}

// admit returns the call that ctx belongs to, or the error if begin refused it. It runs before the
// request is decoded.
func admit(ctx context.Context) (*meteredCall, error) {
	c := ctx.Value(callKey{}).(*meteredCall)
	if c.refusal != nil {
		return nil, c.refusal
	}
	stream, ok := grpc.ServerTransportStreamFromContext(ctx).(interface{ RecvCompress() string })
	if !ok || stream.RecvCompress() == "" || stream.RecvCompress() == encoding.Identity {
		return c, nil
	}
	// grpc-go decompresses a request before the codec can count it, so assume the maximum size.
	c.compressed = true
	if !c.add(MessageBytesMax) {
		return nil, errHungUp
	}
	return c, grpc.SetSendCompressor(ctx, encoding.Identity)
}

// refusals is Config.Refused.
type refusals func(rpc, reason string)

// call counts a gRPC call that ended with err. An error without a reason is UNSPECIFIED, unless the call was given up.
func (r refusals) call(ctx context.Context, rpc string, err error) {
	if err == nil {
		return
	}
	st := status.Convert(err)
	for _, d := range st.Details() {
		if info, ok := d.(*errdetails.ErrorInfo); ok {
			r(rpc, info.Reason)
			return
		}
	}
	gone := ctx.Err() != nil && (st.Code() == codes.Unavailable || st.Code() == codes.Unknown) // a send has failed
	if !gone && st.Code() != codes.Canceled && st.Code() != codes.DeadlineExceeded {
		r(rpc, "UNSPECIFIED")
	}
}

// meteredServices wraps the unary handlers of each service, to apply the limits before a request is
// decoded. An interceptor would run only after the decoding.
type meteredServices struct {
	*grpc.Server
	refused refusals
}

// RegisterService implements grpc.ServiceRegistrar.
func (s meteredServices) RegisterService(desc *grpc.ServiceDesc, impl any) {
	metered := *desc
	metered.Methods = slices.Clone(desc.Methods)
	for i, method := range desc.Methods {
		rpc := desc.ServiceName + "/" + method.MethodName
		metered.Methods[i].Handler = func(srv any, ctx context.Context, decode func(any) error, intercept grpc.UnaryServerInterceptor) (_ any, err error) {
			defer func() { s.refused.call(ctx, rpc, err) }()
			c, err := admit(ctx)
			if err != nil {
				return nil, err
			}
			answer, err := method.Handler(srv, ctx, func(request any) error { return decode(&message{c, request}) }, intercept)
			return &message{c, answer}, err
		}
	}
	s.Server.RegisterService(&metered, impl)
}

// meterStream applies the limits to a streaming call, and counts the memory of its messages.
func (r refusals) meterStream(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handle grpc.StreamHandler) (err error) {
	defer func() { r.call(stream.Context(), strings.TrimPrefix(info.FullMethod, "/"), err) }()
	c, err := admit(stream.Context())
	if err != nil {
		return err
	}
	return handle(srv, &meteredStream{stream, c})
}

type meteredStream struct {
	grpc.ServerStream
	call *meteredCall
}

// RecvMsg implements grpc.ServerStream.
func (s *meteredStream) RecvMsg(request any) error {
	s.call.forgetRequest()
	return s.ServerStream.RecvMsg(&message{s.call, request})
}

// SendMsg implements grpc.ServerStream.
func (s *meteredStream) SendMsg(answer any) error {
	return s.ServerStream.SendMsg(&message{s.call, answer})
}
