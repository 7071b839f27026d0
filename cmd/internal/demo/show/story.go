package show

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

const (
	// stepTimeout limits each wait in the story.
	stepTimeout = 30 * time.Second
	// restoreTimeout limits the time to undo injected faults after an aborted step.
	restoreTimeout = 5 * time.Second
	// Each line gets readTime, plus readTimeOfLetter per character, before the story continues.
	readTime, readTimeOfLetter = time.Second, 35 * time.Millisecond
)

// ending is the closing line, shown only after all steps have played.
const ending = "Now take a lock yourself: the terminal in which the demo runs says what to type."

// failure replaces the line of a step that cannot go on.
const failure = "The story has stopped, because the cluster did something else. That happens if this host is too busy, or if an agent is stopped from a terminal."

var errOvertaken = errors.New("what the story says is no longer true")

// Telling is the progress of the story.
type Telling struct {
	// Steps has the titles of all steps.
	Steps []string `json:"steps"`
	// Step is the number of the current or last played step, or 0 before the first and after Stop.
	Step    int  `json:"step"`
	Playing bool `json:"playing"`
	// Line is what the story says now. The board removes it as soon as it is no longer true.
	Line string `json:"line"`

	claims []claim // what Line says about the state
	kept   Lock    // the hold that lasts while the story speaks of it
}

// A claim is something that a line says about the state.
type claim func(*State) bool

func (s *State) meets(claims []claim) bool {
	for _, c := range claims {
		if !c(s) {
			return false
		}
	}
	return true
}

// Story is the page's guided tour. Its steps inject real faults and narrate the results.
type Story struct {
	board *Board
	do    func(context.Context, Order) error

	mu   sync.Mutex // guards the rest
	stop context.CancelFunc
	done chan struct{} // closed when the current playback ends
}

// NewStory makes a story about the cluster on the board. do carries out an order.
func NewStory(board *Board, do func(context.Context, Order) error) *Story {
	return &Story{board: board, do: do}
}

// Play starts one step, or all steps if step is 0. It first stops any running playback.
func (s *Story) Play(step int) error {
	if step < 0 || step > len(steps) {
		return fmt.Errorf("step must be between 0 and %d, got %d", len(steps), step)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.end()
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	s.stop, s.done = cancel, done
	first, last := step, step
	if step == 0 {
		first, last = 1, len(steps)
	}
	go func() {
		defer close(done)
		defer cancel()
		number := first
		for number <= last && s.tell(ctx, number) {
			number++
		}
		if ctx.Err() != nil {
			return // Stop or the next Play says what the page shows now
		}
		s.board.Change(func(st *State) {
			st.Story.Playing = false
			if number > len(steps) && step == 0 {
				st.Story.Line, st.Story.claims = ending, nil
			}
		})
	}()
	return nil
}

// Stop ends the story, and waits for its goroutine to exit. It removes the story's line, because the
// faults that it describes are undone.
func (s *Story) Stop() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.end()
	s.board.Change(func(st *State) { st.Story = Telling{Steps: titles()} })
}

// playing reports whether the story plays.
func (s *Story) playing() (is bool) {
	s.board.look(func(st *State) { is = st.Story.Playing })
	return is
}

func (s *Story) end() {
	if s.stop != nil {
		s.stop()
		<-s.done
	}
}

// tell plays one step. It returns false if the step failed or was cancelled.
func (s *Story) tell(ctx context.Context, number int) bool {
	s.board.Change(func(st *State) { st.Story = Telling{Steps: titles(), Step: number, Playing: true} })
	t := &teller{ctx: ctx, story: s}
	t.restore()
	t.await(healthy)
	steps[number-1].tell(t)
	t.release()
	if t.err == nil {
		return true
	}
	// Undo the faults that this step injected.
	restoring, cancel := context.WithTimeout(context.WithoutCancel(ctx), restoreTimeout)
	defer cancel()
	after := &teller{ctx: restoring, story: s}
	after.restore()
	if ctx.Err() == nil {
		s.board.Change(func(st *State) { st.Story.Line, st.Story.claims = failure, nil })
	}
	return false
}

// teller plays one step of the story. After an error, its methods do nothing.
type teller struct {
	ctx   context.Context
	story *Story
	err   error
}

// say shows a line once its claims are true, and gives the visitor time to read it. The step fails if
// they become false in that time.
func (t *teller) say(line string, claims ...claim) {
	t.await(func(s *State) bool { return s.meets(claims) })
	if t.err != nil {
		return
	}
	t.story.board.Change(func(s *State) { s.Story.Line, s.Story.claims = line, claims })
	reading, cancel := context.WithTimeout(t.ctx, readTime+time.Duration(len(line))*readTimeOfLetter)
	defer cancel()
	if t.story.board.Await(reading, func(s *State) bool { return s.Story.Line == "" }) == nil {
		t.err = errOvertaken
	} else {
		t.err = t.ctx.Err()
	}
}

// await waits until f returns true. The step fails if the holder that the story keeps loses the lock.
func (t *teller) await(f func(*State) bool) {
	if t.err != nil {
		return
	}
	ctx, cancel := context.WithTimeout(t.ctx, stepTimeout)
	defer cancel()
	var lost bool
	t.err = t.story.board.Await(ctx, func(s *State) bool {
		lost = s.Story.kept != Lock{} && !holds(s.Story.kept)(s)
		return lost || f(s)
	})
	if lost {
		t.err = errOvertaken
	}
}

// keep waits for a holder that fits and has not written yet, and lets it keep the lock until release.
func (t *teller) keep(fits func(*State, Lock) bool) (got Lock) {
	t.await(func(s *State) bool {
		got = s.Lock
		if holds(got)(s) && !wrote(got)(s) && fits(s, got) {
			s.Story.kept = got
		}
		return s.Story.kept != Lock{}
	})
	return got
}

// release lets the workers take turns again.
func (t *teller) release() {
	t.story.board.Change(func(s *State) { s.Story.kept = Lock{} })
}

func (t *teller) do(a Action, name string) {
	if t.err == nil {
		t.err = t.story.do(t.ctx, Order{a, name})
	}
}

// restore undoes the faults of all agents and workers.
func (t *teller) restore() {
	var broken []string
	t.await(func(s *State) bool {
		for _, a := range s.Agents {
			if a.Broken() {
				broken = append(broken, a.Name)
			}
		}
		for _, w := range s.Workers {
			if w.Condition != Up {
				broken = append(broken, w.Name)
			}
		}
		return true
	})
	for _, name := range broken {
		t.do(Restore, name)
	}
}

// healthy reports whether all agents are up and there is a leader.
func healthy(s *State) bool {
	for _, a := range s.Agents {
		if a.Condition != Up {
			return false
		}
	}
	return s.Leader != ""
}
