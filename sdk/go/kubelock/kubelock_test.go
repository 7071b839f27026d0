package kubelock_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"k8s.io/client-go/tools/leaderelection"
	"k8s.io/client-go/tools/leaderelection/resourcelock"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/sdk/go/kubelock"
	"github.com/raftlock/raftlock/sdk/go/raftlocktest"
	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// bound is longer than anything here takes, and shorter than slow.
const bound = time.Minute

// slow is the RetryPeriod of an elector that cannot notice anything by itself during a test.
const slow = 10 * time.Minute

var bin string

func TestMain(m *testing.M) {
	needs.SlowPackage(m)
	os.Exit(devagent.Main(m, "../../..", &bin))
}

// candidate is an operator that runs client-go's elector.
type candidate struct {
	session *raftlock.Session
	lock    *kubelock.Lock
	ctx     context.Context // the elector's
	cancel  context.CancelFunc
	leads   chan context.Context // the context of each term
	leaders chan string          // whom the elector was told of
	stopped chan struct{}        // closed when the elector has ended
}

func stand(t *testing.T, agent *devagent.Agent, name, identity string, retry time.Duration) *candidate {
	t.Helper()
	client, err := raftlock.NewClient(raftlock.WithSocket(agent.Socket), raftlock.WithGrace(0))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = client.Close() })
	session, err := client.Session(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	c := &candidate{session: session, leads: make(chan context.Context, 9), leaders: make(chan string, 99), stopped: make(chan struct{})}
	ctx, cancel := context.WithCancel(t.Context())
	c.cancel = cancel
	c.lock, c.ctx = kubelock.New(ctx, client, session, name, identity)
	elector, err := leaderelection.NewLeaderElector(leaderelection.LeaderElectionConfig{
		Lock: c.lock, ReleaseOnCancel: true,
		RetryPeriod: retry, RenewDeadline: 2 * retry, LeaseDuration: 3 * retry,
		Callbacks: leaderelection.LeaderCallbacks{
			OnStartedLeading: func(ctx context.Context) { c.leads <- ctx },
			OnStoppedLeading: func() {},
			OnNewLeader:      func(identity string) { c.leaders <- identity },
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		defer close(c.stopped)
		elector.Run(c.ctx)
	}()
	t.Cleanup(func() {
		cancel()
		<-c.stopped
		_ = session.Close(context.Background())
	})
	return c
}

// next returns the next value of a channel.
func next[T any](t *testing.T, from <-chan T, what string) (v T) {
	t.Helper()
	select {
	case v = <-from:
	case <-time.After(bound):
		t.Fatalf("this did not happen: %s", what)
	}
	return v
}

func hears(t *testing.T, c *candidate, identity string) {
	t.Helper()
	for next(t, c.leaders, "a candidate hears that "+identity+" leads") != identity {
	}
}

func token(t *testing.T, c *candidate) uint64 {
	t.Helper()
	token, err := c.lock.Token()
	if err != nil {
		t.Errorf("the leader has no token: %v", err)
	}
	return token
}

// The elector itself would notice the loss after ten minutes.
func TestLeaderStopsWhenItsLockIsLost(t *testing.T) {
	agent := devagent.Start(t, bin)
	a := stand(t, agent, "operator", "a", slow)
	term := next(t, a.leads, "a leads")
	first := token(t, a)
	b := stand(t, agent, "operator", "b", 100*time.Millisecond)
	hears(t, b, "a")

	if err := a.session.Close(t.Context()); err != nil { // all its locks are lost
		t.Fatal(err)
	}
	next(t, term.Done(), "the context of a's term ends")
	next(t, a.stopped, "a's elector ends")
	if err := context.Cause(a.ctx); !errors.Is(err, raftlock.ErrLost) {
		t.Errorf("a's elector ended because of %v", err)
	}
	if _, err := a.lock.Token(); !errors.Is(err, raftlock.ErrLost) {
		t.Errorf("a's token after its term: %v", err)
	}
	next(t, b.leads, "b leads")
	if second := token(t, b); second <= first {
		t.Errorf("the tokens of two terms are %d and %d", first, second)
	}
}

// The elector releases the lock, so that b need not wait for the end of a's lease.
func TestLeaderStopsWhenAnAdministratorTakesTheLock(t *testing.T) {
	agent := devagent.Start(t, bin)
	a := stand(t, agent, "operator", "a", slow)
	term := next(t, a.leads, "a leads")
	if out, err := agent.Command("raftlock", "admin", "force-release", "operator").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	next(t, term.Done(), "the context of a's term ends")
	next(t, a.stopped, "a's elector ends")
	if err := context.Cause(a.ctx); !errors.Is(err, raftlock.ErrRevoked) {
		t.Errorf("a's elector ended because of %v", err)
	}
	b := stand(t, agent, "operator", "b", 100*time.Millisecond)
	next(t, b.leads, "b leads")
}

// An elector that runs with another context stops later, but must not lead a second time: it
// would take the new term for the old one.
func TestLostLockStaysLost(t *testing.T) {
	agent := devagent.Start(t, bin)
	a := stand(t, agent, "operator", "a", slow)
	next(t, a.leads, "a leads")
	if err := a.session.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, _, err := a.lock.Get(t.Context()); !errors.Is(err, raftlock.ErrLost) {
		t.Errorf("Get: %v", err)
	}
	if err := a.lock.Create(t.Context(), resourcelock.LeaderElectionRecord{HolderIdentity: "a"}); !errors.Is(err, raftlock.ErrLost) {
		t.Errorf("Create: %v", err)
	}
	if err := a.lock.Update(t.Context(), resourcelock.LeaderElectionRecord{HolderIdentity: "a"}); !errors.Is(err, raftlock.ErrLost) {
		t.Errorf("Update: %v", err)
	}
}

func TestNextCandidateLeadsAfterRelease(t *testing.T) {
	agent := devagent.Start(t, bin)
	a := stand(t, agent, "operator", "a", time.Second)
	next(t, a.leads, "a leads")
	b := stand(t, agent, "operator", "b", 100*time.Millisecond)
	c := stand(t, agent, "operator", "c", 100*time.Millisecond)
	hears(t, b, "a")
	hears(t, c, "a")
	a.cancel()
	select { // the other one still waits, and hears who leads
	case <-b.leads:
		hears(t, c, "b")
	case <-c.leads:
		hears(t, b, "c")
	case <-time.After(bound):
		t.Fatal("nobody leads after a has released the lock")
	}
}

// A candidate whose session has ended could wait for ever.
func TestCandidateWithoutSessionEnds(t *testing.T) {
	agent := devagent.Start(t, bin)
	a := stand(t, agent, "operator", "a", time.Second)
	next(t, a.leads, "a leads")
	b := stand(t, agent, "operator", "b", 100*time.Millisecond)
	hears(t, b, "a")
	if err := b.session.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	next(t, b.stopped, "the elector ends")
	if err := context.Cause(b.ctx); !errors.Is(err, raftlock.ErrSessionEnded) {
		t.Errorf("it ended because of %v", err)
	}
}

func TestCandidateOutlivesItsSession(t *testing.T) {
	t.Setenv("RAFTLOCK_SIDECAR", filepath.Join(bin, "raftlock-sidecar"))
	agent := raftlocktest.Start(t)
	client := agent.Client()
	lock, ctx := kubelock.New(t.Context(), client, nil, "operator", "me")
	agent.Hold("operator")
	if _, _, err := lock.Get(ctx); err != nil { // so that Create does not stop to report this leader
		t.Fatal(err)
	}
	elected := make(chan error, 1)
	go func() { elected <- lock.Create(ctx, resourcelock.LeaderElectionRecord{HolderIdentity: "me"}) }()
	for waiters := 0; waiters == 0; {
		info, err := client.Get(ctx, "operator")
		if err != nil {
			t.Fatal(err)
		}
		waiters = int(info.Waiters)
	}
	agent.Expire()
	if err := <-elected; err != nil || ctx.Err() != nil {
		t.Errorf("%v; the elector's context: %v", err, context.Cause(ctx))
	}
}
