package show

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"sync"
	"time"
)

// State is everything that the page shows. The page gets it as JSON.
type State struct {
	Agents  []Agent  `json:"agents"`
	Workers []Worker `json:"workers"`
	// Leader is the Raft leader's name, or empty if there is no leader.
	Leader string `json:"leader"`
	// Busy says that the host is too busy for the cluster, and what to do. It is empty otherwise.
	Busy string `json:"busy"`
	Lock Lock   `json:"lock"`
	// Book has the latest writes to the workers' logbook, and News the latest events, both newest first.
	Book  []Entry `json:"book"`
	News  []News  `json:"news"`
	Story Telling `json:"story"`

	queue []string // the names of the lock's waiters, as read from the cluster
}

// Condition is the state of an agent or a worker.
type Condition string

// The conditions. An agent is Starting whenever it runs and does not answer. Workers are only Up or Paused.
const (
	Starting Condition = "starting"
	Up       Condition = "up"
	Paused   Condition = "paused"
	CutOff   Condition = "cut off"
	Dead     Condition = "dead"
)

// Agent is an agent of the cluster.
type Agent struct {
	Name      string    `json:"name"`
	Votes     bool      `json:"votes"`
	Condition Condition `json:"condition"`
}

// Broken reports whether the agent has a fault that Restore undoes.
func (a Agent) Broken() bool { return a.Condition != Up && a.Condition != Starting }

// Worker is a program that competes for the lock.
type Worker struct {
	Name     string `json:"name"`
	Language string `json:"language"`
	// Agent is the agent on the worker's host.
	Agent string `json:"agent"`
	// Doing is the worker's last reported activity. It can be stale if the worker is paused.
	Doing     Doing     `json:"doing"`
	Token     uint64    `json:"token"`
	Condition Condition `json:"condition"`
	// Place is the worker's position in the queue, starting at 1. It is 0 if the worker is not in the
	// queue, or if its agent is down.
	Place int `json:"place"`
}

// Doing is a worker's current activity.
type Doing string

// A worker is idle, waits for the lock, or holds the lock.
const (
	Rests Doing = "rests"
	Waits Doing = "waits"
	Holds Doing = "holds"
)

// Lock is the lock's current holder, as read from the cluster. A free lock keeps its last token.
type Lock struct {
	// Worker is the holder's name. It is empty if nobody holds the lock.
	Worker string `json:"worker"`
	Token  uint64 `json:"token"`
}

// Entry is a write to the logbook.
type Entry struct {
	Number  uint64 `json:"number"`
	Worker  string `json:"worker"`
	Token   uint64 `json:"token"`
	Refused bool   `json:"refused"`
	// Late marks a write that was accepted although its worker had lost the lock.
	Late bool `json:"late"`
	// Highest is the highest token that the logbook has seen.
	Highest uint64 `json:"highest"`
}

// News is one line in the page's event feed.
type News struct {
	At   time.Time `json:"at"`
	Text string    `json:"text"`
}

// These limit what the page shows.
const (
	bookMax = 12
	newsMax = 12
	// If consecutive fencing tokens differ by more than tokensJump, the page explains why.
	tokensJump = 1e6
)

// Board holds the page's state and notifies readers of changes. It is safe for concurrent use.
type Board struct {
	mu      sync.Mutex // guards the rest
	state   State
	text    []byte        // the state as JSON
	changed chan struct{} // closed when text changes
}

// NewBoard makes a board that shows some agents and workers.
func NewBoard(agents []Agent, workers []Worker) *Board {
	b := &Board{
		state:   State{Agents: agents, Workers: workers, Book: []Entry{}, News: []News{}, Story: Telling{Steps: titles()}},
		changed: make(chan struct{}),
	}
	b.Change(func(*State) {})
	return b
}

// Change lets f modify the state, then notifies readers. f must not keep the pointer.
func (b *Board) Change(f func(*State)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	f(&b.state)
	b.state.assignPlaces()
	if story := &b.state.Story; !b.state.meets(story.claims) {
		story.Line, story.claims = "", nil
	}
	text, err := json.Marshal(b.state)
	if err != nil {
		panic(err) // cannot happen: every field of State is serializable
	}
	if !bytes.Equal(text, b.text) {
		b.text = text
		close(b.changed)
		b.changed = make(chan struct{})
	}
}

// look lets f read the state.
func (b *Board) look(f func(*State)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	f(&b.state)
}

// Keeps reports whether the story speaks of the holder of a token, which should then keep the lock.
func (b *Board) Keeps(token uint64) (keeps bool) {
	b.look(func(s *State) { keeps = s.Story.kept.Token == token })
	return keeps
}

// Tell adds a line to the page's event feed.
func (b *Board) Tell(text string) { b.Change(func(s *State) { s.tell(text) }) }

func (s *State) tell(text string) { s.News = first(newsMax, News{time.Now(), text}, s.News) }

// Update sets the agents' states, the leader and State.Busy. The agents' order must not change.
func (b *Board) Update(agents []Agent, leader, busy string) {
	b.Change(func(s *State) {
		for i, a := range agents {
			if s.Agents[i].Condition == Starting && a.Condition == Up && s.Leader != "" {
				s.tell(a.Name + " works again")
			}
		}
		switch {
		case leader == s.Leader:
		case leader == "":
			s.tell("nobody leads, so nobody can get a lock")
		default:
			s.tell(leader + " leads")
		}
		s.Agents, s.Leader, s.Busy = agents, leader, busy
	})
}

// Write adds an entry to the logbook.
func (b *Board) Write(e Entry) {
	b.Change(func(s *State) {
		var last uint64 // 0 before the first write: a demo that is started again has high tokens at once
		if len(s.Book) > 0 {
			last = s.Book[0].Highest
		}
		if e.Highest > last+tokensJump {
			s.tell("tokens jump to a much higher number: the election needed a restarted voter, which might have forgotten some tokens")
		}
		e.Late = !e.Refused && (s.Lock.Token > e.Token || s.Lock == Lock{Token: e.Token})
		s.Book = first(bookMax, e, s.Book)
	})
}

func first[T any](most int, newest T, older []T) []T {
	all := append([]T{newest}, older...)
	return all[:min(len(all), most)]
}

// read returns the state as JSON, and a channel that is closed when it has changed.
func (b *Board) read() ([]byte, <-chan struct{}) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text, b.changed
}

// Await returns when f returns true. It calls f after each change. f must not keep the pointer.
func (b *Board) Await(ctx context.Context, f func(*State) bool) error {
	for {
		b.mu.Lock()
		done, changed := f(&b.state), b.changed
		b.mu.Unlock()
		if done {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Report records the activity and fencing token that a worker has reported.
func (b *Board) Report(name string, doing Doing, token uint64) {
	b.Change(func(s *State) {
		if w := s.Worker(name); w != nil {
			w.Doing, w.Token = doing, token
		}
	})
}

// Observe records the lock's holder and the names of its waiters, as read from the cluster. A worker
// that can learn of its grant is shown as the holder only once it says so itself, because by then the
// logbook has seen its token.
func (b *Board) Observe(l Lock, queue []string) {
	b.Change(func(s *State) {
		s.queue = queue
		if w := s.Worker(l.Worker); w != nil && w.Token != l.Token && s.hindrance(w) == "" {
			return
		}
		if w := s.Worker(l.Worker); w != nil && s.Lock == (Lock{Token: l.Token}) && s.hindrance(w) != "" {
			return // its lease ran out without a quorum, and a new leader only waits for one more
		}
		if w := s.Worker(s.Lock.Worker); w != nil && l != s.Lock && w.Doing != Rests && s.hindrance(w) != "" {
			s.tell(fmt.Sprintf("%s has lost the lock and token %d, because %s", w.Name, s.Lock.Token, s.hindrance(w)))
		}
		s.Lock = Lock{l.Worker, max(l.Token, s.Lock.Token)}
	})
}

// hindrance says why a worker can neither learn of a grant nor renew its lock. It is empty if it can.
func (s *State) hindrance(w *Worker) string {
	if w.Condition == Paused {
		return "it is paused"
	}
	if a := s.Agent(w.Agent); a.Broken() {
		return fmt.Sprintf("its agent %s is %s", a.Name, a.Condition)
	}
	return ""
}

// assignPlaces numbers the workers in the queue whose agents are up.
func (s *State) assignPlaces() {
	for i := range s.Workers {
		s.Workers[i].Place = 0
	}
	place := 0
	for _, name := range s.queue {
		if w := s.Worker(name); w != nil && w.Place == 0 && w.Doing == Waits && s.Agent(w.Agent).Condition == Up {
			place++
			w.Place = place
		}
	}
}

// Agent returns an agent, or nil if there is none with this name.
func (s *State) Agent(name string) *Agent {
	for i := range s.Agents {
		if s.Agents[i].Name == name {
			return &s.Agents[i]
		}
	}
	return nil
}

// Worker returns a worker, or nil if there is none with this name.
func (s *State) Worker(name string) *Worker {
	for i := range s.Workers {
		if s.Workers[i].Name == name {
			return &s.Workers[i]
		}
	}
	return nil
}
