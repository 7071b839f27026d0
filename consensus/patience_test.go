package consensus

import (
	"testing"
	"time"

	"github.com/raftlock/raftlock/fsm/command"
)

// slowCluster returns a cluster of three, and its leader. Each round takes a few
// milliseconds.
func slowCluster(t *testing.T) (*cluster, *Leadership) {
	c := newCluster(t, 3, 0, nil)
	t.Cleanup(c.close)
	_, l := c.leader()
	for _, m := range c.members {
		m.disk.Change(func() { m.disk.Delay = time.Millisecond })
	}
	return c, l
}

// openSession opens a session, and returns a function that makes commands for it.
func openSession(t *testing.T, l *Leadership, id byte) func(*command.Command) *command.Command {
	t.Helper()
	session, seq := make([]byte, 16), uint64(1)
	session[0] = id
	a := propose(t, l, &command.Command{Session: session, Seq: seq, Kind: &command.Command_Open{Open: &command.Open{
		SecretHash: make([]byte, 32), TtlNanos: uint64(time.Minute), Identity: "uid:1", Agent: &command.Agent{Incarnation: 1, Name: "a"},
	}}})
	if a.err != nil || a.result.Code != command.Code_CODE_OK {
		t.Fatal(a)
	}
	return func(c *command.Command) *command.Command {
		seq++
		c.Session, c.Seq, c.Attachment = session, seq, a.result.Attachment
		return c
	}
}

// asking returns a function that proposes a command, and returns a channel that gets its result.
func asking(t *testing.T, l *Leadership) func(*command.Command) chan *command.Result {
	return func(c *command.Command) chan *command.Result {
		done := make(chan *command.Result, 1)
		if err := l.Propose(Proposal{Command: c, Done: func(r *command.Result, _ error) { done <- r }}); err != nil {
			t.Fatal(err)
		}
		return done
	}
}

func lock(name string) *command.Command {
	return &command.Command{Kind: &command.Command_Acquire{Acquire: &command.Acquire{Lock: name}}}
}

func release(hold, token uint64) *command.Command {
	return &command.Command{Kind: &command.Command_Release{Release: &command.Release{Hold: hold, Token: token}}}
}

// Three processes pass a lock on. The request of the last one, which joins the queue behind another one, does
// not need an entry in the log: it is part of the one that the next release needs. If nothing follows, it gets
// its own entry soon.
func TestPatientCommands(t *testing.T) {
	bubble(t, func(t *testing.T) {
		_, l := slowCluster(t)
		ask := asking(t, l)
		a, b, c := openSession(t, l, 1), openSession(t, l, 2), openSession(t, l, 3)
		held := (<-ask(a(lock("x")))).Standings[0]
		<-ask(b(lock("x")))

		entries := l.node.LastIndex()
		joined := ask(c(lock("x")))
		time.Sleep(patientMax / 2)
		released := ask(a(release(held.Seq, held.Token)))
		if r := <-released; r.Code != command.Code_CODE_OK || (<-joined).Code != command.Code_CODE_OK {
			t.Fatal("the lock is not passed on:", r)
		}
		if n := l.node.LastIndex() - entries; n != 1 {
			t.Errorf("a release, and a request that could wait for it, are in %d entries", n)
		}

		begin := time.Now()
		<-ask(a(lock("x")))
		if took := time.Since(begin); took < patientMax || took > 2*patientMax {
			t.Errorf("a request that nothing followed took %v", took)
		}
		begin = time.Now()
		<-ask(a(lock("y")))
		if took := time.Since(begin); took >= patientMax {
			t.Errorf("a request for a free lock took %v", took)
		}
	})
}

// Three processes pass a lock on, and hold it for a moment only. When the second one gets it, nobody else waits
// for it yet, but the requests of both others are queued. They wait for the next release all the same.
func TestPatientWithoutOtherWaiters(t *testing.T) {
	bubble(t, func(t *testing.T) {
		_, l := slowCluster(t)
		ask := asking(t, l)
		a, b, c := openSession(t, l, 1), openSession(t, l, 2), openSession(t, l, 3)
		held := (<-ask(a(lock("x")))).Standings[0]
		next := (<-ask(b(lock("x")))).Standings[0]

		entries := l.node.LastIndex()
		released := ask(a(release(held.Seq, held.Token)))
		time.Sleep(time.Millisecond)
		ask(c(lock("x")))
		<-released
		time.Sleep(100 * time.Microsecond)
		ask(a(lock("x")))
		time.Sleep(100 * time.Microsecond)
		if r := <-ask(b(release(next.Seq, held.Token+1))); r.Code != command.Code_CODE_OK {
			t.Fatal("the lock is not passed on:", r)
		}
		if n := l.node.LastIndex() - entries; n != 2 {
			t.Errorf("two releases, and the requests between them, are in %d entries", n)
		}
	})
}
