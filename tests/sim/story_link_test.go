package sim

import (
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

// An agent or an application sends a list of its holds. An acquire with a later sequence
// number overtakes the list. The list was made too early to name the new hold, so it must
// not release it. This is true for the link from agent to leader, and for the stream from
// application to agent.
func TestStoryListOvertaken(t *testing.T) {
	story(t, func(c *Cluster) {
		agent := c.linked("raw")
		defer agent.Close()
		at := c.result(agent, agent.Open(1, 1, 30*time.Second)).Attachment
		c.result(agent, AcquireFor(1, at, 5, "x"))
		token := c.token("x")
		c.result(agent, ReconcileFor(1, at, 5))
		if token == 0 || c.token("x") != token {
			c.Fatal("the agent's list took away what was granted after it was made")
		}

		app := c.attach(c.Forwarders[0], "app", 10*time.Second)
		c.acquire(app, 5, "y")
		token = c.token("y")
		app.SendReconcile(5)
		_, err := app.Await(5*time.Second, func(m *api.SessionResponse) bool { return m.GetReconciled() != nil })
		c.must("reconcile", err)
		time.Sleep(time.Second)
		if token == 0 || c.token("y") != token {
			c.Fatal("the application's list took away what was granted after it was made")
		}
	})
}

// An agent starts anew: it links again, but reconciles no session. Its heartbeats renew no
// session from before, whatever numbers they have.
func TestStoryAgentBeginsAnew(t *testing.T) {
	story(t, func(c *Cluster) {
		agent := c.linked("raw")
		defer agent.Close()
		c.holding(agent, 1, 2*time.Second, "x")
		agent.Beat()
		c.must("link", agent.Link(c.Leader()))
		agent.beat = 0
		for range 20 {
			agent.Beat()
			time.Sleep(200 * time.Millisecond)
		}
		if c.token("x") != 0 {
			c.Fatal("a session was renewed that the agent does not know")
		}
	})
}

// deafConn is a link whose reader does not notice that it was closed. A real reader does not
// notice it either while it works on a batch.
type deafConn struct {
	batches chan []*link.Up
	over    chan struct{}
	once    sync.Once
}

func newDeafConn() *deafConn {
	return &deafConn{batches: make(chan []*link.Up, 1), over: make(chan struct{})}
}

func (d *deafConn) Send([]*link.Down) error { return nil }
func (d *deafConn) Close()                  {}
func (d *deafConn) end()                    { d.once.Do(func() { close(d.over) }) }
func (d *deafConn) Recv() ([]*link.Up, error) {
	select {
	case b := <-d.batches:
		return b, nil
	case <-d.over:
		return nil, errors.New("over")
	}
}

// An agent has replaced its link with a new one. Frames that still arrive on the old link
// are dropped unread, because the reconcile on the new link was made without them.
func TestStoryReplacedLink(t *testing.T) {
	story(t, func(c *Cluster) {
		leader := c.Leader().Agent()
		raw := c.StartRawAgent("raw")
		var links sync.WaitGroup
		defer links.Wait()
		serve := func(number uint64) *deafConn {
			conn := newDeafConn()
			hello := &linkpb.Hello{
				VersionMin: link.VersionMin, VersionMax: link.VersionMax, ClusterId: leader.ClusterID(), Agent: "raw", Incarnation: raw.Incarnation, Link: number,
			}
			welcome := leader.Admit(hello)
			links.Go(func() { leader.Link(hello, welcome, conn) })
			time.Sleep(10 * time.Millisecond)
			return conn
		}
		former := serve(1)
		defer former.end()
		defer serve(2).end()
		former.batches <- []*link.Up{{Frame: &linkpb.Up_Propose{Propose: &linkpb.Propose{Id: 1, Command: raw.Open(1, 1, time.Minute)}}}}
		time.Sleep(time.Second)
		if c.sessions() != 0 {
			c.Fatal("a frame of a replaced link was taken")
		}
	})
}

// The leader waits long for a confirm, and a session's leader deadline passes in that time. A
// heartbeat that arrives meanwhile saves the session, and is answered.
func TestStorySlowConfirm(t *testing.T) {
	story(t, func(c *Cluster) {
		agent := c.linked("raw")
		defer agent.Close()
		c.holding(agent, 1, 2*time.Second, "x")
		agent.Beat()
		time.Sleep(time.Second)
		heal := c.slowConfirms()
		time.Sleep(1400 * time.Millisecond) // the leader deadline passed 0.4 s ago; the sweep waits for its confirm
		saves := agent.Beat()
		time.Sleep(100 * time.Millisecond)
		heal()
		time.Sleep(time.Second)
		if c.sessions() != 1 || c.token("x") == 0 {
			c.Fatal("ended although a heartbeat came before the leader had proved that it leads")
		}
		if !agent.Answered(saves) {
			c.Fatal("the heartbeat was not answered")
		}
	})
}

// As soon as the end of a session is proposed, no heartbeat renews the session any more. Its
// agent is told of the end before any later heartbeat is answered.
func TestStoryEndingIsSaidFirst(t *testing.T) {
	story(t, func(c *Cluster) {
		agent := c.linked("raw")
		defer agent.Close()
		at := c.holding(agent, 1, 2*time.Second, "x")
		time.Sleep(1500 * time.Millisecond)
		c.Leader().Host.Disk.Stall(2 * time.Second)
		agent.Send(AcquireFor(1, at, 3, "y")) // the end has to wait for the round with this acquire
		time.Sleep(time.Second)
		late := agent.Beat()
		time.Sleep(3 * time.Second)
		ending, answered := -1, -1
		for i, f := range agent.Got() {
			if f.GetNotice().GetEnding() && ending < 0 {
				ending = i
			}
			if f.GetBeat().GetNumber() >= late && answered < 0 {
				answered = i
			}
		}
		if answered < 0 || ending < 0 || ending > answered {
			c.Fatal("told of the ending at %d, the late heartbeat answered at %d", ending, answered)
		}
		if c.sessions() != 0 {
			c.Fatal("not ended")
		}
	})
}
