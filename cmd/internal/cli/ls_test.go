package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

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
	agent := twoPages{deadlines: make(chan time.Time, 2)}
	socket := serve(t, agent)

	began := time.Now()
	if code, out, errs := typed("ls", "--all", "--timeout", "1m", "--socket", socket); code != 0 || !strings.Contains(out, "last") {
		t.Fatalf("%d, %q, %q", code, out, errs)
	}
	<-agent.deadlines
	if last := (<-agent.deadlines).Sub(began); last < time.Minute+firstPageTakes {
		t.Errorf("the second page had to come within %v of the start", last)
	}
}

// threePages fills three pages with as many locks as each request asks for, and refuses a fourth.
type threePages struct {
	raftlockv1.UnimplementedRaftLockServer
	mu    sync.Mutex
	sizes []uint32
}

func (a *threePages) List(_ context.Context, r *raftlockv1.ListRequest) (*raftlockv1.ListResponse, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.sizes) == 3 {
		return nil, status.Error(codes.PermissionDenied, "no fourth page")
	}
	a.sizes = append(a.sizes, r.GetLimit())
	page := &raftlockv1.ListResponse{}
	for i := range r.GetLimit() {
		page.Next = fmt.Sprintf("%d/%04d", len(a.sizes), i)
		page.Locks = append(page.Locks, &raftlockv1.LockInfo{Name: page.Next})
	}
	return page, nil
}

func TestLsAsksForPagesThatFitItsLimit(t *testing.T) {
	t.Parallel()
	for flags, want := range map[string][]uint32{
		"--limit 1":               {100},
		"--limit 1 --user nobody": {100, 100, 100},
		"--limit 1500":            {1000, 500, 100},
		"--all":                   {1000, 1000, 1000},
		"--by-user":               {1000, 1000, 1000},
	} {
		agent := &threePages{}
		typed(append([]string{"ls", "--socket", serve(t, agent)}, strings.Fields(flags)...)...)
		agent.mu.Lock()
		if !slices.Equal(agent.sizes, want) {
			t.Errorf("%s: pages of %v locks, want %v", flags, agent.sizes, want)
		}
		agent.mu.Unlock()
	}
}

func TestLsPrintsNothingIfALaterPageFails(t *testing.T) {
	t.Parallel()
	for _, format := range []string{"--json=false", "--json", "--long", "--by-user"} {
		code, out, errs := typed("ls", "--all", format, "--socket", serve(t, &threePages{}))
		if code == 0 || out != "" || !strings.Contains(errs, "no fourth page") {
			t.Errorf("%s: status %d, %d bytes of output, error %q", format, code, len(out), errs)
		}
	}
}
