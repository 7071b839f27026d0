package service

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/metadata"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/agent/local/plain"
	"github.com/raftlock/raftlock/agent/local/uplink"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/internal/briefstatus"
	"github.com/raftlock/raftlock/internal/finding"
	"github.com/raftlock/raftlock/uds/limit"
)

func TestNodesJoinGossipAndRaft(t *testing.T) {
	seen := []Seen{
		{Name: "a", ServerID: "1", ClusterID: "c", Alive: true},
		{Name: "b", ServerID: "2", ClusterID: "c"},
		{Name: "d", ServerID: "4", ClusterID: "c", Alive: true},
		{Name: "e", ServerID: "5", Alive: true},
		{Name: "f", ServerID: "6", ClusterID: "c", Alive: true, Forwarder: true},
	}
	members := []*linkpb.RaftServer{{ServerId: "1", Voter: true}, {ServerId: "2"}, {ServerId: "3", Voter: true}}
	rolesOf := func(nodes []*api.Node) (out []string) {
		for _, n := range nodes {
			s := n.Name + " " + n.Role.String()
			if n.Leader {
				s += " leads"
			}
			out = append(out, s)
		}
		return out
	}
	for _, c := range []struct {
		name    string
		members []*linkpb.RaftServer
		want    []string
	}{
		{"a leader told", members, []string{
			"3 ROLE_VOTER", "a ROLE_VOTER leads", "b ROLE_STANDBY", "d ROLE_FORWARDER", "e ROLE_FRESH", "f ROLE_FORWARDER",
		}},
		{"nobody to ask", nil, []string{
			"a ROLE_UNSPECIFIED leads", "b ROLE_UNSPECIFIED", "d ROLE_UNSPECIFIED", "e ROLE_FRESH", "f ROLE_FORWARDER",
		}},
	} {
		if got := rolesOf(nodes(seen, &linkpb.MembersAnswer{Servers: c.members}, "c", "1")); !slices.Equal(got, c.want) {
			t.Errorf("%s: %q, want %q", c.name, got, c.want)
		}
	}
	// The leader notices dead servers before gossip does.
	for _, n := range nodes(seen, &linkpb.MembersAnswer{Servers: []*linkpb.RaftServer{{ServerId: "1", Voter: true, Silent: true}, {ServerId: "4", Voter: true}}}, "c", "4") {
		if want := n.ServerId != "1" && n.ServerId != "2"; n.Alive != want {
			t.Errorf("%s: alive is %t", n.Name, n.Alive)
		}
	}
	told := &linkpb.MembersAnswer{Others: []*linkpb.RaftServer{{ServerId: "4", Name: "d", Software: "1.2"}}}
	versions := map[string]string{"d": "1.2"}
	for _, n := range nodes(seen, told, "c", "1") {
		if n.Version != versions[n.Name] {
			t.Errorf("%s runs %q", n.Name, n.Version)
		}
	}
	duplicates := []Seen{
		{Name: "a", ServerID: "2", ClusterID: "c", Alive: true},
		{Name: "a", ServerID: "1", ClusterID: "c", Alive: true},
	}
	if got := rolesOf(nodes(duplicates, &linkpb.MembersAnswer{Servers: members[:2]}, "c", "1")); !slices.Equal(got, []string{"a ROLE_VOTER leads", "a ROLE_STANDBY"}) {
		t.Errorf("two of one name: %q", got)
	}
	// Gossip lacks the server id of a member that has just restarted. A copy of it has another address.
	restarted := []Seen{{Name: "b", Address: "b:1", ClusterID: "c", Alive: true}, {Name: "b", Address: "copy:1", ClusterID: "c", Alive: true}}
	told = &linkpb.MembersAnswer{Servers: []*linkpb.RaftServer{{ServerId: "2", Name: "b", Address: "b:1"}}}
	if got := rolesOf(nodes(restarted, told, "c", "1")); !slices.Equal(got, []string{"b ROLE_FORWARDER", "b ROLE_STANDBY"}) {
		t.Errorf("after a restart: %q", got)
	}
	if got := []uint32{quorum(nil), quorum(members), quorum(append(members, &linkpb.RaftServer{Voter: true}))}; !slices.Equal(got, []uint32{0, 2, 2}) {
		t.Errorf("quorums %v", got)
	}
}

// A health probe often has the same uid as the applications. If it were refused
// because of their requests, a healthy agent would be restarted.
func TestStatusInACrowd(t *testing.T) {
	l := limit.New(limit.Config{Rate: 1, Burst: 1, Concurrent: 1})
	s := New(&standIn{}, Config{
		Identity: func(context.Context) (string, bool) { return "uid:7", true },
		Limiter:  l, Seen: func() []Seen { return nil }, Log: slog.New(slog.DiscardHandler),
	})
	leave, _, reached := l.Enter("uid:7", "", 0)
	if reached != "" {
		t.Fatal("the first request is refused")
	}
	defer leave()
	if _, err := s.Get(t.Context(), &api.GetRequest{Lock: "x"}); err == nil {
		t.Error("reads are not limited")
	}
	for range 100 {
		if _, err := s.Status(t.Context(), &api.StatusRequest{}); err != nil {
			t.Fatalf("an agent that is alive: %v", err)
		}
	}
}

// silentLeader is an agent whose leader answers nothing. It counts what the leader is asked.
type silentLeader struct {
	standIn
	client *plain.Client

	mu    sync.Mutex // guards the rest
	asked int
}

func (a *silentLeader) Plain() *plain.Client { return a.client }

func (*silentLeader) LeaderLink() (string, string, uint64, bool) { return "2", "b", 7, true }

func (a *silentLeader) Survey(context.Context, string) (*linkpb.MembersAnswer, *finding.Finding) {
	a.Send(nil)
	return nil, nil
}

func (a *silentLeader) Send(*link.Up) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.asked++
}

func (a *silentLeader) BriefSurvey(context.Context, string) (*linkpb.MembersAnswer, *finding.Finding) {
	a.Send(nil)
	return nil, nil
}

// The probes of a whole fleet must not add to the load of a failover.
func TestBriefStatusWithoutALeaderAsksNobody(t *testing.T) {
	a := &silentLeader{client: (&standIn{}).Plain()}
	defer a.client.Close()
	s := New(a, Config{Log: slog.New(slog.DiscardHandler)})
	sent, _ := metadata.FromOutgoingContext(briefstatus.Ask(t.Context()))
	out, err := s.Status(metadata.NewIncomingContext(t.Context(), sent), &api.StatusRequest{})
	if err != nil || out.HasQuorum || a.asked > 0 {
		t.Errorf("%v, %v, after %d questions", out, err, a.asked)
	}
}

// Each raftlock hold asks for one.
func TestOwnStatusAsksNobody(t *testing.T) {
	a := &silentLeader{client: (&standIn{}).Plain()}
	defer a.client.Close()
	s := New(led{a}, Config{Log: slog.New(slog.DiscardHandler)})
	sent, _ := metadata.FromOutgoingContext(briefstatus.AskOwn(t.Context()))
	out, err := s.Status(metadata.NewIncomingContext(t.Context(), sent), &api.StatusRequest{})
	if err != nil || !out.HasQuorum || a.asked > 0 {
		t.Errorf("%v, %v, after %d questions", out, err, a.asked)
	}
}

// led is an agent whose heartbeats are answered.
type led struct{ *silentLeader }

func (led) OwnStatus() *api.StatusResponse { return &api.StatusResponse{HasQuorum: true} }

// Status requests have no limit. So a crowd of them must not take the places of what others
// ask the leader.
func TestCrowdOfStatusRequestsAsksTheLeaderOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := &silentLeader{client: (&standIn{}).Plain()}
		defer a.client.Close()
		a.client.LinkUp(&uplink.Link{Sender: a})
		s := New(a, Config{Seen: func() []Seen { return nil }, Log: slog.New(slog.DiscardHandler)})
		var crowd sync.WaitGroup
		begun := time.Now()
		for range 5000 {
			crowd.Go(func() {
				out, err := s.Status(t.Context(), &api.StatusRequest{})
				if err != nil || out.HasQuorum || out.LeaderId != "2" {
					t.Errorf("%v, %v", out, err)
				}
			})
		}
		crowd.Wait()
		if took := time.Since(begun); took > 2*time.Second {
			t.Errorf("it took %v", took)
		}
		if a.asked != 2 {
			t.Errorf("the leader was asked %d times, not for a proof and for the members", a.asked)
		}
	})
}
