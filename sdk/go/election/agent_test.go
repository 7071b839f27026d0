package election_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/tests/helpers/fakeagent"
)

const ttl = 10 * time.Second

// agent is the fake agent, as the election "scheduler" sees it.
type agent struct {
	*fakeagent.Agent
	skipped atomic.Int64 // for how long the host was suspended
}

func newAgent(t testing.TB) *agent {
	a, start := &agent{}, time.Now()
	a.Agent = fakeagent.New(func() time.Duration { return time.Hour + time.Since(start) + time.Duration(a.skipped.Load()) }, t.Errorf)
	return a
}

// serve returns the socket of the agent, which is there until the test ends.
func (a *agent) serve(t testing.TB) string {
	socket := fakeagent.Socket(t)
	fakeagent.Serve(t, socket, a.Agent)
	return socket
}

// connect returns a client and a session, as one process has them.
func (a *agent) connect(t testing.TB, socket string) (*raftlock.Client, *raftlock.Session) {
	t.Helper()
	client, err := raftlock.NewClient(raftlock.WithSocket(socket), raftlock.WithGrace(0), raftlock.WithClock(a.Now), raftlock.WithTTL(ttl))
	if err != nil {
		t.Fatal(err)
	}
	session, err := client.Session(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = session.Close(context.Background())
		_ = client.Close()
	})
	return client, session
}

// dial needs no socket, so a test can run on virtual time. Each stream is for a new session.
func (a *agent) dial(context.Context) (raftlock.Stream, error) { return a.NewSession().Dial() }

func (a *agent) takeAway() { a.TakeAway("scheduler") }
func (a *agent) revoke()   { a.Revoke("scheduler") }

func (a *agent) candidates() int { return len(a.Leftovers()) }
