package election_test

import (
	"context"
	"errors"
	"iter"
	"strings"
	"testing"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/sdk/go/election"
	"github.com/raftlock/raftlock/sdk/go/internal/reused"
)

// processes returns the parts of n processes in the same election.
func processes(t *testing.T, a *agent, n int) (all []*election.Election) {
	t.Helper()
	socket := a.serve(t)
	for range n {
		client, session := a.connect(t, socket)
		all = append(all, election.New(client, session, "scheduler"))
	}
	return all
}

func soon(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	t.Cleanup(cancel)
	return ctx
}

func TestElection(t *testing.T) {
	all := processes(t, newAgent(t), 2)
	one, two := all[0], all[1]
	if _, err := one.Leader(soon(t)); !errors.Is(err, election.ErrNoLeader) || one.Leads() || one.Context().Err() == nil {
		t.Errorf("before the first term: %v", err)
	}
	if err := errors.Join(one.Campaign(soon(t), "10.0.0.1"), one.Campaign(soon(t), "10.0.0.1:80")); err != nil {
		t.Fatal(err)
	}
	first, err := one.Token()
	if err != nil || !one.Leads() || one.Context().Err() != nil {
		t.Errorf("leads %v: %v", one.Leads(), err)
	}
	next, stop := iter.Pull2(two.Observe(soon(t)))
	defer stop()
	if now, err, _ := next(); err != nil || now != (election.Leader{Value: "10.0.0.1:80", Token: first, Owner: "uid:1000", Agent: "fake"}) {
		t.Errorf("observed %+v, %v", now, err)
	}
	if err := two.Proclaim(soon(t), "no"); !errors.Is(err, election.ErrNoLeader) {
		t.Errorf("proclaimed by another one: %v", err)
	}
	const follower = `election "scheduler": this process does not lead`
	if _, err := two.Token(); !errors.Is(err, election.ErrNoLeader) || !strings.HasPrefix(err.Error(), follower) || strings.Contains(err.Error(), "nobody") {
		t.Errorf("token of a follower: %v", err)
	}
	for ctx := soon(t); ; { // the lookup can time out on a busy machine
		if _, err := two.Token(); err.Error() == follower+`; "uid:1000" on "fake" leads, with the value "10.0.0.1:80"` {
			break
		} else if ctx.Err() != nil {
			t.Fatalf("token of a follower: %v", err)
		}
	}
	elected := make(chan error, 1)
	go func() { elected <- two.Campaign(soon(t), "10.0.0.2") }()
	if err := one.Proclaim(soon(t), "10.0.0.1:81"); err != nil {
		t.Error(err)
	}
	if now, err, _ := next(); err != nil || now.Value != "10.0.0.1:81" {
		t.Errorf("observed %+v, %v", now, err)
	}
	if err := errors.Join(one.Resign(soon(t)), <-elected); err != nil {
		t.Fatal(err)
	}
	second, err := two.Token()
	if err != nil || second <= first || one.Leads() || one.Context().Err() == nil {
		t.Errorf("token %d after %d, %v; the former leader leads: %v", second, first, err, one.Leads())
	}
	if now, err, _ := next(); err != nil || now.Value != "10.0.0.2" || now.Token != second {
		t.Errorf("observed %+v, %v", now, err)
	}
	if err := one.Resign(soon(t)); err != nil {
		t.Errorf("resigned again: %v", err)
	}
}

// A leader that has lost its lock must not go on. It can stand again, and gets a higher token.
func TestLeaderWithoutItsLock(t *testing.T) {
	for name, lose := range map[string]func(*agent){
		"taken away":             (*agent).takeAway,
		"the host was suspended": func(a *agent) { a.skipped.Add(int64(time.Minute)) },
	} {
		t.Run(name, func(t *testing.T) {
			a := newAgent(t)
			e := processes(t, a, 1)[0]
			if err := e.Campaign(soon(t), "x"); err != nil {
				t.Fatal(err)
			}
			first, term := e.Term(), e.Context()
			token, _ := e.Token()
			lose(a)
			if name != "taken away" && e.Leads() { // the clock tells that at once
				t.Error("leads after its deadline")
			}
			select {
			case <-term.Done():
			case <-soon(t).Done():
				t.Fatal("the context of the term goes on")
			}
			if _, err := e.Token(); !errors.Is(err, election.ErrNoLeader) || !errors.Is(err, raftlock.ErrLost) || e.Leads() {
				t.Errorf("token: %v", err)
			}
			if err := e.Proclaim(soon(t), "y"); !errors.Is(err, election.ErrNoLeader) {
				t.Errorf("proclaim: %v", err)
			}
			if err := e.Resign(soon(t)); err != nil {
				t.Errorf("resign: %v", err)
			}
			if err := e.Campaign(soon(t), "z"); err != nil {
				t.Fatal(err)
			}
			if again, err := e.Token(); err != nil || again <= token || e.Term() == first || first.Valid() || e.Context().Err() != nil {
				t.Errorf("token %d after %d, %v", again, token, err)
			}
		})
	}
}

// A watch can lag behind. Here it tells first of a leader that has resigned.
func TestObserveNeverGoesBack(t *testing.T) {
	all := processes(t, newAgent(t), 2)
	one, two := all[0], all[1]
	if err := errors.Join(one.Campaign(soon(t), "10.0.0.1"), one.Resign(soon(t)), two.Campaign(soon(t), "10.0.0.2")); err != nil {
		t.Fatal(err)
	}
	next, stop := iter.Pull2(one.Observe(soon(t)))
	defer stop()
	for _, value := range []string{"10.0.0.2", "10.0.0.2:80"} {
		if err := two.Proclaim(soon(t), value); err != nil {
			t.Fatal(err)
		}
		if now, err, _ := next(); err != nil || now.Value != value || now.Token != 2 {
			t.Errorf("observed %+v, %v; want %s", now, err, value)
		}
	}
}

// A cluster without a quorum cannot say who leads. That passes.
func TestObserveOutlivesAnElectionOfTheCluster(t *testing.T) {
	a := newAgent(t)
	e := processes(t, a, 1)[0]
	if err := e.Campaign(soon(t), "10.0.0.1"); err != nil {
		t.Fatal(err)
	}
	a.With(func() { a.FailGets = 2 })
	for now, err := range e.Observe(soon(t)) {
		if err != nil || now.Value != "10.0.0.1" {
			t.Errorf("observed %+v, %v", now, err)
		}
		return
	}
}

func TestObserveEndsWithAnError(t *testing.T) {
	e := processes(t, newAgent(t), 1)[0]
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for leader, err := range e.Observe(ctx) {
		if !errors.Is(err, context.Canceled) {
			t.Errorf("%+v, %v", leader, err)
		}
		return
	}
	t.Error("it ended silently")
}

func TestNameIsCopied(t *testing.T) {
	a := newAgent(t)
	client, session := a.connect(t, a.serve(t))
	var m reused.Memory
	e := election.New(client, session, m.String("scheduler"))
	m.Overwrite()
	if err := e.Campaign(soon(t), "10.0.0.1"); err != nil {
		t.Fatal(err)
	}
	if name := e.Term().Name(); name != "scheduler" {
		t.Errorf("it leads the election %q", name)
	}
}
