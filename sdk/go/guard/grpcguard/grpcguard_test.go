package grpcguard_test

import (
	"context"
	"errors"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	testpb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"

	"github.com/raftlock/raftlock/sdk/go/guard"
	"github.com/raftlock/raftlock/sdk/go/guard/grpcguard"
)

// store is a server that counts what reaches it.
type store struct {
	testpb.UnimplementedTestServiceServer
	tokens *guard.Guard
	writes int
}

func (s *store) EmptyCall(context.Context, *testpb.Empty) (*testpb.Empty, error) {
	return &testpb.Empty{}, nil
}

func (s *store) UnaryCall(_ context.Context, r *testpb.SimpleRequest) (*testpb.SimpleResponse, error) {
	s.writes++
	if r.GetFillUsername() {
		return nil, status.Error(codes.DataLoss, "the handler's own error")
	}
	return &testpb.SimpleResponse{}, nil
}

func (s *store) FullDuplexCall(stream grpc.BidiStreamingServer[testpb.StreamingOutputCallRequest, testpb.StreamingOutputCallResponse]) error {
	for {
		r, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		if err := grpcguard.Do(stream.Context(), s.tokens, string(r.GetPayload().GetBody()), func(context.Context) error {
			s.writes++
			return nil
		}); err != nil {
			return err
		}
		if err := stream.Send(&testpb.StreamingOutputCallResponse{}); err != nil {
			return err
		}
	}
}

// resource names the resource in the payload of a request.
func resource(_ string, request any) (string, bool) {
	r, ok := request.(interface{ GetPayload() *testpb.Payload })
	if !ok {
		return "", false
	}
	return string(r.GetPayload().GetBody()), true
}

// serve starts a server in this process.
func serve(t *testing.T, g *guard.Guard) (*store, testpb.TestServiceClient) {
	t.Helper()
	s, l := &store{tokens: g}, bufconn.Listen(1<<16)
	server := grpc.NewServer(grpc.UnaryInterceptor(grpcguard.Unary(g, resource)))
	testpb.RegisterTestServiceServer(server, s)
	go func() { _ = server.Serve(l) }()
	t.Cleanup(server.Stop)
	conn, err := grpc.NewClient("passthrough:///store", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return l.DialContext(ctx) }))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return s, testpb.NewTestServiceClient(conn)
}

func payload(resource string) *testpb.Payload { return &testpb.Payload{Body: []byte(resource)} }

func TestUnary(t *testing.T) {
	g := guard.InMemory()
	s, client := serve(t, g)
	with := func(tokens ...string) context.Context {
		md := metadata.MD{grpcguard.Key: tokens}
		return metadata.NewOutgoingContext(t.Context(), md)
	}
	for _, c := range []struct {
		text     string
		ctx      context.Context
		resource string
		want     codes.Code
	}{
		{"first", grpcguard.WithToken(t.Context(), 7), "a", codes.OK},
		{"again", grpcguard.WithToken(t.Context(), 7), "a", codes.OK},
		{"newer, in place of the old one", grpcguard.WithToken(with("7"), 9), "a", codes.OK},
		{"late", with("7"), "a", codes.FailedPrecondition},
		{"other resource", with("7"), "b", codes.OK},
		{"no token", t.Context(), "a", codes.InvalidArgument},
		{"no number", with("ten"), "a", codes.InvalidArgument},
		{"zero", with("0"), "a", codes.InvalidArgument},
		{"two", with("9", "10"), "a", codes.InvalidArgument},
		{"no name", with("9"), "", codes.InvalidArgument},
	} {
		before := s.writes
		_, err := client.UnaryCall(c.ctx, &testpb.SimpleRequest{Payload: payload(c.resource)})
		if status.Code(err) != c.want {
			t.Errorf("%s: %v, want %v", c.text, err, c.want)
		}
		if reached := s.writes > before; reached != (c.want == codes.OK) {
			t.Errorf("%s: the handler was reached: %v", c.text, reached)
		}
	}
	if _, err := client.EmptyCall(t.Context(), &testpb.Empty{}); err != nil {
		t.Errorf("a call that needs no token: %v", err)
	}
	if _, err := client.UnaryCall(with("9"), &testpb.SimpleRequest{Payload: payload("a"), FillUsername: true}); status.Code(err) != codes.DataLoss {
		t.Errorf("the handler's error became %v", err)
	}
	if err := g.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := client.UnaryCall(with("11"), &testpb.SimpleRequest{Payload: payload("a")}); status.Code(err) != codes.Unavailable {
		t.Errorf("with a closed guard: %v", err)
	}
}

// A stream goes on until a newer holder has come.
func TestStream(t *testing.T) {
	g := guard.InMemory()
	s, client := serve(t, g)
	stream, err := client.FullDuplexCall(grpcguard.WithToken(t.Context(), 7))
	if err != nil {
		t.Fatal(err)
	}
	write := func() error {
		if err := stream.Send(&testpb.StreamingOutputCallRequest{Payload: payload("a")}); err != nil {
			return err
		}
		_, err := stream.Recv()
		return err
	}
	for range 2 {
		if err := write(); err != nil {
			t.Fatal(err)
		}
	}
	if err := g.Check("a", 8); err != nil {
		t.Fatal(err)
	}
	if err := write(); status.Code(err) != codes.FailedPrecondition || s.writes != 2 {
		t.Errorf("after a newer holder: %v, %d writes", err, s.writes)
	}
}

func TestAHandlerOutlastsItsCaller(t *testing.T) {
	ctx, leave := context.WithCancel(metadata.NewIncomingContext(t.Context(), metadata.Pairs(grpcguard.Key, "7")))
	defer leave()
	request := &testpb.SimpleRequest{Payload: payload("a")}
	_, err := grpcguard.Unary(guard.InMemory(), resource)(ctx, request, &grpc.UnaryServerInfo{}, func(ctx context.Context, _ any) (any, error) {
		leave()
		if len(metadata.ValueFromIncomingContext(ctx, grpcguard.Key)) != 1 {
			t.Error("the handler's context has no metadata")
		}
		return request, ctx.Err()
	})
	if err != nil {
		t.Error(err)
	}
}

func TestNewerCallWaitsForTheWriteOfAStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, last := guard.InMemory(), make(chan string, 2)
		from := func(token string) context.Context {
			return metadata.NewIncomingContext(t.Context(), metadata.Pairs(grpcguard.Key, token))
		}
		go func() {
			_ = grpcguard.Do(from("7"), g, "a", func(context.Context) error {
				time.Sleep(time.Second)
				last <- "7"
				return nil
			})
		}()
		synctest.Wait()
		_, err := grpcguard.Unary(g, resource)(from("8"), &testpb.SimpleRequest{Payload: payload("a")}, &grpc.UnaryServerInfo{},
			func(context.Context, any) (any, error) {
				last <- "8"
				return nil, nil
			})
		if order := <-last + <-last; err != nil || order != "78" {
			t.Errorf("the tokens wrote in the order %s: %v", order, err)
		}
	})
}
