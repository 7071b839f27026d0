package uds

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding/gzip"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/uds/limit"
)

// talker is an API with long answers. Its sessions answer each request with the number of locks
// that it names.
type talker struct {
	api.UnimplementedRaftLockServer
}

const answerBytes = 512 << 10

func (talker) List(context.Context, *api.ListRequest) (*api.ListResponse, error) {
	return &api.ListResponse{Next: strings.Repeat("x", answerBytes)}, nil
}

func (talker) Release(context.Context, *api.ReleaseRequest) (*api.ReleaseResponse, error) {
	return &api.ReleaseResponse{}, nil
}

func (talker) Watch(_ *api.WatchRequest, to api.RaftLock_WatchServer) error {
	for {
		if err := to.Send(&api.WatchResponse{Missed: true}); err != nil {
			return err
		}
	}
}

func (talker) Session(s api.RaftLock_SessionServer) error {
	for {
		q, err := s.Recv()
		if err != nil {
			return nil
		}
		named := uint64(len(q.GetReconcile().GetNamed()))
		if err := s.Send(&api.SessionResponse{Response: &api.SessionResponse_Answer{Answer: &api.Answer{Seq: named}}}); err != nil {
			return err
		}
	}
}

// limited is a server with a limit on memory.
type limited struct {
	*Server
	t      *testing.T
	memory *limit.Memory
}

func startLimited(t *testing.T, bytes int64) limited {
	memory := limit.NewMemory(bytes, slog.New(slog.DiscardHandler))
	s, _ := start(t, Config{
		Memory: memory, StopTimeout: time.Millisecond,
		NeverRefused: []string{api.RaftLock_Session_FullMethodName, api.RaftLock_Release_FullMethodName},
		Register:     func(g grpc.ServiceRegistrar) { api.RegisterRaftLockServer(g, talker{}) },
		HTTP: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			if r.URL.Path == "/long" {
				_, _ = w.Write(make([]byte, 2*bytes))
			}
		}),
	})
	return limited{s, t, memory}
}

// until waits until what is counted for this user meets a condition.
func (s limited) until(what string, met func(used int64) bool) {
	s.t.Helper()
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for deadline := time.Now().Add(patience); ; <-tick.C {
		used := s.memory.Used(fmt.Sprintf("uid:%d", os.Geteuid()))
		if met(used) {
			return
		}
		if time.Now().After(deadline) {
			s.t.Fatalf("%s: %d bytes are counted", what, used)
		}
	}
}

// frames is a gRPC client that writes single frames, and reads only when the test does. It ignores
// errors: the server may close the connection.
type frames struct {
	net.Conn
	*http2.Framer
	id uint32 // of the last call
}

func dialFrames(t *testing.T, s *Server) *frames {
	conn := dialRaw(t, s)
	f := &frames{Conn: conn, Framer: http2.NewFramer(conn, conn)}
	_, _ = io.WriteString(conn, http2.ClientPreface)
	_ = f.WriteSettings()
	return f
}

// begin begins a call.
func (f *frames) begin(method string, more ...string) {
	var block bytes.Buffer
	e := hpack.NewEncoder(&block)
	fields := []string{":method", "POST", ":scheme", "http", ":path", method, ":authority", "localhost", "content-type", "application/grpc"}
	for pair := range slices.Chunk(append(fields, more...), 2) {
		_ = e.WriteField(hpack.HeaderField{Name: pair[0], Value: pair[1]})
	}
	f.id = (f.id + 1) | 1
	_ = f.WriteHeaders(http2.HeadersFrameParam{StreamID: f.id, BlockFragment: block.Bytes(), EndHeaders: true})
}

// send sends the beginning of a message that has length bytes.
func (f *frames) send(length int, part []byte, frameBytes int) {
	for frame := range slices.Chunk(append(binary.BigEndian.AppendUint32([]byte{0}, uint32(length)), part...), frameBytes) {
		_ = f.WriteData(f.id, false, frame)
	}
}

// ask makes a call with an empty request.
func (f *frames) ask(method string) {
	f.begin(method)
	_ = f.WriteData(f.id, true, make([]byte, prefixBytes))
}

// leaveUnfinished begins a request of 4 MiB, and sends as much of it as the call's first window allows.
func (f *frames) leaveUnfinished() {
	f.begin(api.RaftLock_Get_FullMethodName)
	f.send(MessageBytesMax, make([]byte, streamWindow-prefixBytes), frameBytesMax)
}

// closed waits until the server has closed the connection, and reads nothing.
func closed(t *testing.T, conn net.Conn) {
	t.Helper()
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for deadline := time.Now().Add(patience); time.Now().Before(deadline); <-tick.C {
		if _, err := conn.Write(nil); err != nil {
			return
		}
	}
	t.Fatal("the connection is not closed")
}

// exchange sends a request on a session's stream, and returns the number in its answer.
func exchange(t *testing.T, session api.RaftLock_SessionClient, q *api.SessionRequest) uint64 {
	t.Helper()
	if err := session.Send(q); err != nil {
		t.Fatal(err)
	}
	r, err := session.Recv()
	if err != nil {
		t.Fatal(err)
	}
	return r.GetAnswer().GetSeq()
}

func openSession(t *testing.T, client api.RaftLockClient, options ...grpc.CallOption) api.RaftLock_SessionClient {
	t.Helper()
	session, err := client.Session(within(t), options...)
	if err != nil {
		t.Fatal(err)
	}
	exchange(t, session, &api.SessionRequest{})
	return session
}

// However a client makes the server keep bytes for it, its connection is closed. A session of the
// same user goes on.
func TestGreedyConnectionIsClosed(t *testing.T) {
	const limitBytes = 1 << 20
	emptyBeliefs, err := proto.Marshal(&api.SessionRequest{Request: &api.SessionRequest_Reconcile{Reconcile: &api.Reconcile{Named: slices.Repeat([]*api.Belief{{}}, 50_000)}}})
	if err != nil {
		t.Fatal(err)
	}
	for name, misbehave := range map[string]func(*frames){
		"unfinished requests": func(f *frames) {
			for range 8 {
				f.begin(api.RaftLock_Session_FullMethodName)
				f.send(MessageBytesMax, make([]byte, streamWindow-prefixBytes), frameBytesMax)
			}
		},
		"tiny frames": func(f *frames) {
			f.begin(api.RaftLock_Get_FullMethodName)
			f.send(MessageBytesMax, make([]byte, 10_000), 1)
		},
		"a short request that is large when decoded": func(f *frames) {
			f.begin(api.RaftLock_Session_FullMethodName)
			f.send(len(emptyBeliefs), emptyBeliefs, frameBytesMax)
		},
		"compressed requests": func(f *frames) { f.begin(api.RaftLock_Get_FullMethodName, "grpc-encoding", gzip.Name) },
		"large headers": func(f *frames) {
			for range 256 {
				f.begin(api.RaftLock_Session_FullMethodName, "x", strings.Repeat("x", 7<<10))
			}
		},
		"unread answers": func(f *frames) {
			for range 4 {
				f.begin(api.RaftLock_List_FullMethodName)
			}
			for id := uint32(1); id <= f.id; id += 2 {
				_ = f.WriteData(id, true, make([]byte, prefixBytes))
			}
		},
		"an unread stream of tiny answers": func(f *frames) { f.ask(api.RaftLock_Watch_FullMethodName) },
		"unread acknowledgements of settings": func(f *frames) {
			for range 100_000 {
				if f.WriteSettings() != nil {
					return
				}
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := startLimited(t, limitBytes)
			session := openSession(t, api.NewRaftLockClient(dial(t, s.Server)))
			f := dialFrames(t, s.Server)
			_ = f.SetWriteDeadline(time.Now().Add(2 * patience))
			began := time.Now()
			misbehave(f)
			closed(t, f)
			if took := time.Since(began); took >= serverPings.Time+serverPings.Timeout {
				t.Errorf("closed after %s, for not answering a ping", took)
			}
			exchange(t, session, &api.SessionRequest{})
			s.until("after the end", func(used int64) bool { return used < callBytes })
		})
	}
}

func TestClosedConnectionIsToldWhy(t *testing.T) {
	s := startLimited(t, 2<<20)
	f := dialFrames(t, s.Server)
	acknowledged := func(kind http2.FrameType) {
		for {
			frame, err := f.ReadFrame()
			if err != nil {
				t.Fatal(err)
			}
			if h := frame.Header(); h.Type == kind && h.Flags.Has(http2.FlagSettingsAck) { // pings use the same flag
				return
			}
		}
	}
	// The server gives no reason while it is writing. The ping's answer is its last write, and the
	// ping is counted until that write has returned.
	acknowledged(http2.FrameSettings)
	_ = f.WritePing(false, [8]byte{})
	acknowledged(http2.FramePing)
	s.until("idle", func(used int64) bool { return used == 0 })
	f.begin(api.RaftLock_Get_FullMethodName, "grpc-encoding", gzip.Name)
	frame, err := f.ReadFrame()
	if away, ok := frame.(*http2.GoAwayFrame); !ok || !strings.Contains(string(away.DebugData()), "more than 3 MiB of unfinished requests") {
		t.Errorf("%v, %v", frame, err)
	}
}

// At the limit, new calls are refused, except those that holders need. When the memory is free again,
// all are served.
func TestCallsAreRefusedAtTheLimit(t *testing.T) {
	const limitBytes = 2 << 20
	s := startLimited(t, limitBytes)
	client := api.NewRaftLockClient(dial(t, s.Server))
	f := dialFrames(t, s.Server)
	for range limitBytes / streamWindow {
		f.leaveUnfinished()
	}
	s.until("full", func(used int64) bool { return used >= limitBytes+limitBytes/frameBytesMax*itemBytes })

	_, err := client.List(within(t), &api.ListRequest{})
	if st := status.Convert(err); st.Code() != codes.ResourceExhausted || !strings.Contains(st.Message(), "2 MiB of unfinished requests") || len(st.Details()) != 1 {
		t.Errorf("a list: %v", err)
	}
	if _, err := client.Release(within(t), &api.ReleaseRequest{}); err != nil {
		t.Errorf("a release: %v", err)
	}
	openSession(t, client)
	check(t, s.Server)

	for id := uint32(1); id <= f.id; id += 2 {
		_ = f.WriteRSTStream(id, http2.ErrCodeCancel)
	}
	_ = f.WritePing(false, [8]byte{})
	s.until("cancelled", func(used int64) bool { return used < limitBytes/2 })
	if _, err := client.List(within(t), &api.ListRequest{}); err != nil {
		t.Errorf("a list afterwards: %v", err)
	}
}

// grpc-go frees the answer of a cancelled call only when its writer gets to that, which it never does if
// the client does not read.
func TestCancelledCallCountsUntilTheNextWrite(t *testing.T) {
	s := startLimited(t, limit.MemoryDefault)
	f := dialFrames(t, s.Server)
	f.ask(api.RaftLock_List_FullMethodName)
	for window := 65535; window > 0; { // after that, the server writes nothing by itself
		frame, err := f.ReadFrame()
		if err != nil {
			t.Fatal(err)
		}
		if data, ok := frame.(*http2.DataFrame); ok {
			window -= len(data.Data())
		}
	}
	_ = f.WriteRSTStream(f.id, http2.ErrCodeCancel)
	f.begin(api.RaftLock_Get_FullMethodName)
	const short = 60_000 // the server does not open the window for so few bytes
	f.send(short+1, make([]byte, short), frameBytesMax)
	s.until("the answer and the next request", func(used int64) bool { return used > answerBytes-65535+short })
	_ = f.WritePing(false, [8]byte{})
	s.until("only the request", func(used int64) bool { return used < answerBytes/2 })
}

// The largest requests of the SDKs are served, and nothing stays counted: a long life of a connection
// does not add up.
func TestNothingStaysCounted(t *testing.T) {
	for name, options := range map[string][]grpc.CallOption{"plain": nil, "gzip": {grpc.UseCompressor(gzip.Name)}} {
		t.Run(name, func(t *testing.T) {
			s := startLimited(t, limit.MemoryDefault)
			client := api.NewRaftLockClient(dial(t, s.Server))
			session := openSession(t, client, options...)
			named := slices.Repeat([]*api.Belief{{Seq: 1 << 40, Token: 1 << 52, Lock: strings.Repeat("x", 480)}}, 8192)
			if n := exchange(t, session, &api.SessionRequest{Request: &api.SessionRequest_Reconcile{Reconcile: &api.Reconcile{Named: named}}}); n != 8192 {
				t.Errorf("%d locks have arrived", n)
			}
			for range 500 {
				exchange(t, session, &api.SessionRequest{AckMark: 1})
			}
			for range 20 {
				if _, err := client.List(within(t), &api.ListRequest{}, options...); err != nil {
					t.Fatal(err)
				}
			}
			idle := int64(4 << 10)
			if options != nil {
				idle += MessageBytesMax
			}
			s.until("an idle session", func(used int64) bool { return used > 0 && used < idle })
		})
	}
}

func TestRequestWithTooManyFieldsIsRefused(t *testing.T) {
	s := startLimited(t, limit.MemoryDefault)
	_, err := api.NewRaftLockClient(dial(t, s.Server)).GetSeveral(within(t), &api.GetSeveralRequest{Locks: make([]string, fieldsMax+1)})
	if want := "131073 fields; at most 131072"; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("%v, want %q", err, want)
	}
}

func TestHTTPIsCounted(t *testing.T) {
	const limitBytes = 1 << 20
	s := startLimited(t, limitBytes)
	for _, unfinished := range []string{
		"GET / HTTP/1.1\r\n" + strings.Repeat("a:b\r\n", 1000),
		"POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 65536\r\n\r\n" + strings.Repeat("x", 60_000),
	} {
		conn := dialRaw(t, s.Server)
		_, _ = io.WriteString(conn, unfinished)
		s.until("an unfinished request", func(used int64) bool { return used > 100_000 })
		_ = conn.Close()
		s.until("closed", func(used int64) bool { return used == 0 })
	}

	deaf := dialRaw(t, s.Server)
	_, _ = io.WriteString(deaf, "GET /long HTTP/1.1\r\nHost: x\r\n\r\n")
	closed(t, deaf)

	answer, err := httpClient(t, s.Server).Post("http://localhost/", "text/plain", strings.NewReader(strings.Repeat("x", 60_000)))
	if err != nil {
		t.Fatal(err)
	}
	_ = answer.Body.Close()
	s.until("answered", func(used int64) bool { return used == 0 })
}

// The scanner finds the same frames wherever the bytes are cut.
func TestFrameScanner(t *testing.T) {
	var wire bytes.Buffer
	f := http2.NewFramer(&wire, nil)
	_ = f.WriteData(1, false, make([]byte, 20))
	_ = f.WriteData(3, true, nil)
	_ = f.WriteRSTStream(5, http2.ErrCodeCancel)
	want := []http2.FrameHeader{{Length: 20, StreamID: 1}, {Flags: http2.FlagDataEndStream, StreamID: 3}, {Type: http2.FrameRSTStream, Length: 4, StreamID: 5}}
	for size := 1; size <= wire.Len(); size++ {
		var s frameScanner
		var got []http2.FrameHeader
		for part := range slices.Chunk(wire.Bytes(), size) {
			s.scan(part, func(h http2.FrameHeader) { got = append(got, h) })
		}
		if !slices.Equal(got, want) || !s.between() {
			t.Errorf("in parts of %d: %v", size, got)
		}
	}
}
