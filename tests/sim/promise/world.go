//go:build stepwise

package promise

import (
	"log/slog"
	"time"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/agent/local/plain"
	"github.com/raftlock/raftlock/agent/local/session"
	"github.com/raftlock/raftlock/agent/local/uplink"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
)

// world is one application, its agent and the cluster. The application has a session, or else it is the
// owner of a plain lock.
type world struct {
	scenario *scenario
	now      time.Duration // the true time, which no part can read

	app               client  // nil if there is none, or it has exited
	stream, oldStream *stream // oldStream is broken, but the agent has not read all of it
	joined            *session.StepwiseStream
	owner             *owner

	host               session.Stepwise
	plain              *plain.Client
	incarnation, links uint64
	timerDue           bool
	link, oldLink      *conn // oldLink is from before the agent's restart

	leader, deposed *server
	log             []entry
	locks           [len(names)]lockInLog // see readLog
	kept            keptLock

	delayed uint32 // a bit for each pipe that may take no step
	trace   []happening
}

// names has the locks that are used. Rivals, owners and minimum times use only the first.
var names = [...]string{"x", "y"}

var silent = slog.New(slog.DiscardHandler)

// A rate is the speed of a clock, in percent.
type rate time.Duration

func (r rate) clockAt(t time.Duration) time.Duration    { return t / 100 * time.Duration(r) }
func (r rate) timeAt(clock time.Duration) time.Duration { return clock * 100 / time.Duration(r) }

func (w *world) clientClock() time.Duration { return w.scenario.drift.client.clockAt(w.now) }
func (w *world) agentClock() time.Duration  { return w.scenario.drift.agent.clockAt(w.now) }
func (w *world) leaderClock() time.Duration { return w.scenario.drift.leader.clockAt(w.now) }

// tick lets one step of time pass.
func (w *world) tick() {
	w.now += w.scenario.step
	w.timerDue, w.leader.sweepDue = true, true
	w.leader.Awake()
	if w.app != nil {
		w.app.wake()
	}
	if w.joined != nil {
		w.joined.Handle(&api.SessionRequest{Request: &api.SessionRequest_Beat{Beat: &api.Beat{ClockNanos: uint64(w.agentClock())}}})
	}
}

func (w *world) startAgent() {
	w.incarnation++
	w.host = session.NewStepwise(session.Config{
		Agent: "a", Incarnation: w.incarnation, Clock: w.agentClock, Log: silent, Wake: func() { w.timerDue = true }})
	w.plain = plain.New(plain.Config{Incarnation: w.incarnation, Clock: w.agentClock, Log: silent})
}

// restartAgent kills the agent and starts another. What the old one has sent may still arrive.
func (w *world) restartAgent() {
	w.breakStream()
	w.endOldStream()
	if w.link != nil && len(w.link.up) > 0 {
		w.oldLink = w.link
		w.delay(oldLinkUp)
	}
	w.breakLink()
	w.joined, w.timerDue = nil, false
	w.resume(agentTimer)
	if w.owner != nil {
		w.owner.call = nil
	}
	w.startAgent()
}

func (w *world) parts() uplink.Parts { return uplink.Parts{w.host, w.plain} }

// conn is a link.
type conn struct {
	up  []*link.Up
	to  *server
	end leaderEnd
	// confirming is the heartbeat whose confirm round runs, and confirmed the one before it.
	confirming, confirmed uint64
}

func (c *conn) Send(f *link.Up) { c.up = append(c.up, f) }

func (w *world) linkTo(s *server) {
	w.breakLink()
	w.links++
	if end, ok := s.Accept(&linkpb.Hello{Incarnation: w.incarnation, Link: w.links}); ok {
		w.link = &conn{to: s, end: end}
		w.parts().LinkUp(&uplink.Link{Sender: w.link})
	}
}

// breakLink loses the frames in flight. The leader does not notice.
func (w *world) breakLink() {
	if w.link != nil {
		w.parts().LinkDown()
	}
	w.link = nil
	w.resume(linkUp, linkDown, beginConfirm, endConfirm)
}

// stream is the connection from the application to its agent.
type stream struct {
	up     []*api.SessionRequest
	agent  *session.StepwiseStream
	socket *socket // only for JSON lines
}

func (s *stream) Send(r *api.SessionRequest) error  { s.up = append(s.up, r); return nil }
func (*stream) Recv() (*api.SessionResponse, error) { panic("the search delivers responses itself") }
func (*stream) Close() error                        { return nil }

// breakStream loses the responses in flight. The agent reads the requests in flight late, or never.
func (w *world) breakStream() {
	if w.stream == nil {
		return
	}
	if len(w.stream.up) > 0 {
		w.endOldStream()
		w.oldStream = w.stream
		w.delay(oldStreamUp)
	} else {
		w.stream.agent.End()
	}
	w.app.disconnected()
	w.stream = nil
	w.resume(streamUp, streamDown, linesUp, linesDown)
}

func (w *world) endOldStream() {
	if w.oldStream != nil {
		w.oldStream.agent.End()
	}
	w.oldStream = nil
	w.resume(oldStreamUp)
}

// process is a session.Peer.
type process int32

var never = make(chan struct{})

func (p process) Process() *command.Process {
	return &command.Process{Pid: int32(p), StartTicks: 1, BootId: "b"}
}
func (process) Identity() string           { return "uid:1" }
func (process) Command() string            { return "app" }
func (p process) Same(o session.Peer) bool { return o == p }
func (process) Exited() <-chan struct{}    { return never }
func (process) Release()                   {}

func pop[T any](queue *[]T) (first T) {
	first, *queue = (*queue)[0], (*queue)[1:]
	return first
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}
