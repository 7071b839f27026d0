package daemon

import (
	"fmt"
	"io"
	"maps"
	"net"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/types/known/emptypb"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

// Each unary method is counted, whichever there are, and so is a refusal in each protocol.
func TestRefusalsAreCounted(t *testing.T) {
	o := aloneWithMetrics(t)
	ctx, reached := within(t), whenReached(t, &o)
	defer start(t, o)()
	reached()

	want := numbers{}
	refused := func(rpc, reason string) {
		want[fmt.Sprintf("raftlock_refusals_total{reason=%q,rpc=%q}", reason, rpc)]++
	}
	connect := func(socket string) *grpc.ClientConn {
		conn, err := grpc.NewClient("unix:"+socket, grpc.WithTransportCredentials(insecure.NewCredentials()))
		if err != nil {
			t.Fatal(err)
		}
		return conn
	}
	app, admin := connect(o.Socket), connect(o.AdminSocket)
	defer app.Close()
	defer admin.Close()

	tooLong := &api.GetRequest{Lock: strings.Repeat("x", 513)}
	damaged := &emptypb.Empty{}
	damaged.ProtoReflect().SetUnknown([]byte{0xff})
	for service, conn := range map[*grpc.ServiceDesc]*grpc.ClientConn{&api.RaftLock_ServiceDesc: app, &api.Admin_ServiceDesc: admin} {
		for _, m := range service.Methods {
			rpc := service.ServiceName + "/" + m.MethodName
			_ = conn.Invoke(ctx, "/"+rpc, damaged, &emptypb.Empty{})
			refused(rpc, "UNSPECIFIED")
		}
	}
	_, _ = api.NewRaftLockClient(app).Get(ctx, tooLong)
	refused("raftlock.v1.RaftLock/Get", "INVALID")
	if watch, err := api.NewRaftLockClient(app).Watch(ctx, &api.WatchRequest{Prefix: tooLong.Lock}); err == nil {
		_, _ = watch.Recv()
	}
	refused("raftlock.v1.RaftLock/Watch", "INVALID")

	if _, err := api.NewAdminClient(admin).Drain(ctx, &api.DrainRequest{}); err != nil {
		t.Fatal(err)
	}
	const body = `{"key":"a","owner":"me","ttl":"10s"}`
	for rpc, request := range map[string]string{
		"POST /locks/acquire": fmt.Sprintf("POST /locks/acquire HTTP/1.0\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s", len(body), body),
		"Session/Open":        `{"op":"hello","id":1,"key":"0123456789abcdef0123456789abcdef","ttl_ms":10000,"now":0}` + "\n",
	} {
		conn, err := net.Dial("unix", o.Socket)
		if err != nil {
			t.Fatal(err)
		}
		_, _ = io.WriteString(conn, request)
		answer, _ := io.ReadAll(conn)
		_ = conn.Close()
		if !strings.Contains(string(answer), `"reason":"QUEUE_FULL","cause":"DRAINED"`) {
			t.Errorf("%s: %s", rpc, answer)
		}
		refused(rpc, "QUEUE_FULL")
	}

	for ; ; time.Sleep(10 * time.Millisecond) { // the client hears of a damaged request before it is counted
		got := scrape(t, o.Socket)
		maps.DeleteFunc(got, func(series string, _ float64) bool { return !strings.HasPrefix(series, "raftlock_refusals_total") })
		if maps.Equal(got, want) {
			return
		}
		if ctx.Err() != nil {
			t.Fatalf("got %v, want %v", got, want)
		}
	}
}
