package demo

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/raftlock/raftlock/cmd/internal/demo/show"
	"github.com/raftlock/raftlock/cmd/internal/demo/workers"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

const (
	// lockEvery is the interval for polling the lock's holder, and lockTimeout
	// the timeout of each poll.
	lockEvery, lockTimeout = 150 * time.Millisecond, 500 * time.Millisecond
)

var errEnding = errors.New("the demo is ending")

// stage runs the demo's web page and its workers, which start when the page is first opened. The
// stage is nil if the page is turned off.
type stage struct {
	dir     string
	worker  []string
	ctx     context.Context // ends with the demo
	board   *show.Board
	story   *show.Story
	server  *show.Server
	asked   chan request
	crew    []workers.Worker
	sockets []string
	polling sync.WaitGroup

	mu     sync.Mutex // guards the rest
	pool   *workers.Pool
	closed bool
}

// request passes an action from the web page to Run's goroutine.
type request struct {
	show.Order
	done chan error
}

// openPage starts to serve the page.
func (c *cluster) openPage(ctx context.Context) error {
	if c.cfg.Page == PageOff {
		return nil
	}
	l, err := net.Listen("tcp", c.cfg.Page)
	if err != nil {
		return fmt.Errorf("%w; choose another address with --page", err)
	}
	s := &stage{dir: c.dir, worker: c.cfg.Worker, ctx: ctx, asked: make(chan request)}
	for _, p := range c.processes {
		s.sockets = append(s.sockets, p.Socket)
	}
	var shown []show.Worker
	for i, name := range []string{"Ann", "Ben", "Cho", "Dia"} {
		at := c.processes[hostOf(i, len(c.processes))]
		w := workers.Worker{Name: name, Socket: at.Socket, Python: i%2 == 1 && workers.PythonProgram() != ""}
		language := "Go"
		if w.Python {
			language = "Python"
		}
		s.crew = append(s.crew, w)
		shown = append(shown, show.Worker{Name: name, Language: language, Agent: at.Name, Doing: show.Rests, Condition: show.Up})
	}
	s.board = show.NewBoard(c.agents(), shown)
	s.story = show.NewStory(s.board, s.do)
	s.server = show.Serve(l, s.board, s.story, s.do, s.begin)
	c.stage = s
	return nil
}

// hostOf returns the index of a worker's agent. Workers share one only if there are fewer than four, and
// stay among the first seven, near the voters. With five voters and two forwarders, they run on n2, n4,
// f1 and f2, so visitors can fail a voter with a worker, or a voter without.
func hostOf(worker, agents int) int {
	last := min(agents, 7) - 1
	return min(last, max(worker, last-[]int{5, 3, 1, 0}[worker]))
}

// do hands an order to the goroutine of Run, and waits until it is carried out.
func (s *stage) do(ctx context.Context, o show.Order) error {
	r := request{o, make(chan error, 1)}
	select {
	case s.asked <- r:
		return <-r.done
	case <-ctx.Done():
		return ctx.Err()
	case <-s.ctx.Done():
		return errEnding
	}
}

func (s *stage) orders() <-chan request {
	if s == nil {
		return nil
	}
	return s.asked
}

func (s *stage) link() string {
	if s == nil {
		return ""
	}
	return s.server.Link()
}

func (s *stage) tell(news string) {
	if s != nil {
		s.board.Tell(news)
	}
}

// begin starts the workers.
func (s *stage) begin() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return
	}
	var err error
	s.pool, err = workers.Start(workers.Config{
		Dir: s.dir, Workers: s.crew, Go: s.worker,
		Start: start, Board: s.board,
	})
	if err != nil {
		s.tell("the workers cannot start: " + err.Error())
		return
	}
	s.polling.Go(s.pollLock)
}

// pauseWorker pauses or resumes a worker.
func (s *stage) pauseWorker(o show.Order) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	pause := o.Do == show.Pause
	if s.pool == nil || !pause && o.Do != show.Restore || !s.pool.Pause(o.Name, pause) {
		return fmt.Errorf("%q is neither an agent nor a worker that can be paused", o.Name)
	}
	condition, what := show.Up, " goes on"
	if pause {
		condition, what = show.Paused, " was paused"
	}
	s.board.Change(func(st *show.State) { st.Worker(o.Name).Condition = condition })
	s.tell(o.Name + what)
	return nil
}

// pollLock polls the lock's holder and queue until the demo ends. After an error it
// switches to the next agent.
func (s *stage) pollLock() {
	var clients []*raftlock.Client
	for _, socket := range s.sockets {
		client, err := raftlock.NewClient(raftlock.WithSocket(socket))
		if err != nil {
			s.tell(err.Error())
			return
		}
		defer client.Close()
		clients = append(clients, client)
	}
	tick := time.NewTicker(lockEvery)
	defer tick.Stop()
	var token uint64       // of the last holder that was read
	var leaseEnd time.Time // of that holder
	for next := 0; ; {
		ctx, cancel := context.WithTimeout(s.ctx, lockTimeout)
		lock, err := clients[next].Get(ctx, workers.LockName, raftlock.WithPeople())
		cancel()
		if err != nil {
			next = (next + 1) % len(clients)
			// Without a quorum nobody tells that the lease is over. The story's holder outlasts a slow election.
			if time.Now().After(leaseEnd) && !s.board.Keeps(token) {
				s.board.Observe(show.Lock{Token: token}, nil)
			}
		} else {
			for _, h := range lock.HeldBy {
				token, leaseEnd = h.Token, time.Now().Add(h.LeaseLeft)
			}
			var queue []string
			for _, w := range lock.Queue {
				queue = append(queue, w.Command)
			}
			s.board.Observe(show.Lock{Worker: lock.Metadata[workers.NameKey], Token: lock.Token}, queue)
		}
		select {
		case <-tick.C:
		case <-s.ctx.Done():
			return
		}
	}
}

// show publishes the agents' states to the web page.
func (s *stage) show(c *cluster) {
	if s == nil {
		return
	}
	s.board.Update(c.agents(), c.leader(), c.busy.line)
}

// leader returns the name of the leader, or "" if there is none that works.
func (c *cluster) leader() string {
	for _, p := range c.processes {
		if p.Name == c.state.leader && c.conditionOf(p) == show.Up && !c.state.quorumLost {
			return p.Name
		}
	}
	return ""
}

func (c *cluster) agents() (all []show.Agent) {
	for _, p := range c.processes {
		a := show.Agent{Name: p.Name, Votes: p.Name[0] == 'n', Condition: c.conditionOf(p)}
		if role := c.state.role[p.Name]; role != "" {
			a.Votes = role == "voter"
		}
		all = append(all, a)
	}
	return all
}

func (c *cluster) conditionOf(p *process) show.Condition {
	switch {
	case p.ended || p.killed:
		return show.Dead
	case p.paused:
		return show.Paused
	case p.cut:
		return show.CutOff
	case !c.state.serving[p.Name]:
		return show.Starting
	}
	return show.Up
}

// close ends the story, the page and the workers. The caller must cancel s.ctx first.
func (s *stage) close() {
	if s == nil {
		return
	}
	s.story.Stop()
	s.server.Close()
	s.mu.Lock()
	s.closed = true
	pool := s.pool
	s.mu.Unlock()
	s.polling.Wait()
	if pool != nil {
		pool.Close()
	}
}
