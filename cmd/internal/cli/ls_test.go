package cli

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
)

// twoPages takes a while for its first page, and reports the deadline of each request.
type twoPages struct {
	raftlockv1.UnimplementedRaftLockServer
	deadlines chan time.Time
}

const firstPageTakes = time.Second

func (a twoPages) List(ctx context.Context, r *raftlockv1.ListRequest) (*raftlockv1.ListResponse, error) {
	deadline, _ := ctx.Deadline()
	a.deadlines <- deadline
	if r.GetAfter() != "" {
		return &raftlockv1.ListResponse{Locks: []*raftlockv1.LockInfo{{Name: "last"}}}, nil
	}
	<-time.After(firstPageTakes)
	return &raftlockv1.ListResponse{Next: "first"}, nil
}

func TestEachPageHasTheWholeTimeout(t *testing.T) {
	t.Parallel()
	dir, err := os.MkdirTemp("", "rl") // short: socket paths have a length limit
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	socket := filepath.Join(dir, "s")
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	agent, server := twoPages{deadlines: make(chan time.Time, 2)}, grpc.NewServer()
	raftlockv1.RegisterRaftLockServer(server, agent)
	go func() { _ = server.Serve(l) }()
	defer server.Stop()

	began := time.Now()
	if code, out, errs := typed("ls", "--all", "--timeout", "1m", "--socket", socket); code != 0 || !strings.Contains(out, "last") {
		t.Fatalf("%d, %q, %q", code, out, errs)
	}
	<-agent.deadlines
	if last := (<-agent.deadlines).Sub(began); last < time.Minute+firstPageTakes {
		t.Errorf("the second page had to come within %v of the start", last)
	}
}
