package fields

import (
	"context"
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"reflect"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/uds/httpapi"
)

func TestFieldsReachJSON(t *testing.T) {
	agent := &fixedAgent{}
	handler := httpapi.New(httpapi.Config{API: agent, Now: func() time.Time { return time.Time{} }})
	paths := map[reflect.Type]string{
		reflect.TypeFor[*api.GetResponse]():    "/locks/x",
		reflect.TypeFor[*api.ListResponse]():   "/locks",
		reflect.TypeFor[*api.StatusResponse](): "/cluster/info",
		reflect.TypeFor[*api.WatchResponse]():  "/events",
	}
	see := func(response proto.Message) string {
		agent.answerWith(response)
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, httptest.NewRequest(http.MethodGet, paths[reflect.TypeOf(response)], nil))
		return w.Body.String()
	}
	checkFields(t, see, map[string][]string{
		"it is for the history, which is read in another way": {"Change.unix_nanos", "WatchResponse.since_unix_nanos"},
		"it is for people, who have raftlock get":             {"Waiter.under_holder"},
		"/cluster/info has only the members, the quorum and the findings; raftlock status and the metrics have the rest": {
			"Node.cpu_delay_nanos", "Node.disk_delay_nanos", "Node.machine", "Node.not_counted", "Node.prefer_leader", "Node.slow",
			"Node.state_max_bytes", "Node.version", "Node.zone",
			"StatusResponse.agent", "StatusResponse.backlog", "StatusResponse.behind", "StatusResponse.certificate_expires_unix_nanos",
			"StatusResponse.cluster_version", "StatusResponse.cluster_version_possible", "StatusResponse.critical_machines",
			"StatusResponse.doing", "StatusResponse.draining", "StatusResponse.holds", "StatusResponse.kernel_limits",
			"StatusResponse.keys", "StatusResponse.outlook", "StatusResponse.own_tenant", "StatusResponse.plaintext",
			"StatusResponse.reach", "StatusResponse.server_id", "StatusResponse.sessions", "StatusResponse.starting",
			"StatusResponse.state_bytes", "StatusResponse.state_max_bytes", "StatusResponse.tenants", "StatusResponse.tenants_fault",
			"StatusResponse.totals", "StatusResponse.version", "StatusResponse.voters_wanted", "StatusResponse.waits",
			"StatusResponse.warnings", "StatusResponse.replaced",
		},
	}, responses()...)
}

func TestFieldsReachGo(t *testing.T) {
	agent := &fixedAgent{}
	client, ctx := agent.connect(t), t.Context()
	text := func(result any, err error) string {
		if err != nil {
			t.Fatal(err)
		}
		encoded, err := json.Marshal(result)
		if err != nil {
			t.Fatal(err)
		}
		return string(encoded)
	}
	see := func(response proto.Message) (seen string) {
		agent.answerWith(response)
		switch response.(type) {
		case *api.GetResponse:
			return text(client.Get(ctx, "x", raftlock.WithPeople()))
		case *api.ListResponse:
			return text(client.List(ctx, raftlock.Filter{}))
		case *api.StatusResponse:
			return text(client.Status(ctx))
		case *api.CheckTokenResponse:
			return text(client.CheckToken(ctx, "x", 1))
		}
		for change := range client.Watch(ctx, raftlock.WatchFilter{After: "1-0"}) {
			seen += text(change, nil)
		}
		return seen
	}
	checkFields(t, see, map[string][]string{
		"it is for the history, which is read in another way": {"Change.unix_nanos", "WatchResponse.since_unix_nanos"},
		"no call takes an index":                              {"GetResponse.index"},
		"WithPeople gives each holder's LeaseLeft":            {"LockInfo.lease_left_nanos"},
		"Node.Slow has the verdict on these times":            {"Node.cpu_delay_nanos", "Node.disk_delay_nanos"},
	}, append(responses(), &api.CheckTokenResponse{})...)
}

func responses() []proto.Message {
	return []proto.Message{&api.GetResponse{Lock: &api.LockInfo{Held: true}}, &api.ListResponse{}, &api.StatusResponse{}, &api.WatchResponse{}}
}

// fixedAgent answers each read with the response that the test has set.
type fixedAgent struct {
	api.UnimplementedRaftLockServer
	response atomic.Pointer[proto.Message]
}

func (a *fixedAgent) answerWith(response proto.Message) { a.response.Store(new(proto.Clone(response))) }

func (a *fixedAgent) Get(context.Context, *api.GetRequest) (*api.GetResponse, error) {
	return (*a.response.Load()).(*api.GetResponse), nil
}

func (a *fixedAgent) List(context.Context, *api.ListRequest) (*api.ListResponse, error) {
	return (*a.response.Load()).(*api.ListResponse), nil
}

func (a *fixedAgent) Status(context.Context, *api.StatusRequest) (*api.StatusResponse, error) {
	return (*a.response.Load()).(*api.StatusResponse), nil
}

func (a *fixedAgent) CheckToken(context.Context, *api.CheckTokenRequest) (*api.CheckTokenResponse, error) {
	return (*a.response.Load()).(*api.CheckTokenResponse), nil
}

func (a *fixedAgent) Watch(_ *api.WatchRequest, stream grpc.ServerStreamingServer[api.WatchResponse]) error {
	if err := stream.Send((*a.response.Load()).(*api.WatchResponse)); err != nil {
		return err
	}
	return status.Error(codes.InvalidArgument, "the end") // the client would resume after an orderly end
}

func (a *fixedAgent) connect(t *testing.T) *raftlock.Client {
	socket := t.TempDir() + "/s"
	listener, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer()
	api.RegisterRaftLockServer(server, a)
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(server.Stop)
	client, err := raftlock.NewClient(raftlock.WithSocket(socket))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = client.Close() })
	return client
}
