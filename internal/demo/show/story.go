package show

import (
	"context"
	"fmt"
	"sync"
	"time"
)

const (
	// stepTimeout limits each wait in the story. A longer wait means that the visitor broke something
	// else.
	stepTimeout = 30 * time.Second
	// restoreTimeout is how long a story that was stopped takes to bring back what it has broken.
	restoreTimeout = 5 * time.Second
	// A reader needs this time for a line.
	readTime, readTimeOfLetter = time.Second, 35 * time.Millisecond
)

// ending is said after the last step, if all were told.
const ending = "Now take a lock yourself: the terminal in which the demo runs says what to type."

// Telling is the progress of the story.
type Telling struct {
	// Steps has the titles of all steps.
	Steps []string `json:"steps"`
	// Step is the number of the step that is told now, or was told last. 0: none yet.
	Step    int  `json:"step"`
	Playing bool `json:"playing"`
	// Lines is what was said in this step.
	Lines []string `json:"lines"`
}

// Story tells what RaftLock is for, in a few steps. Each step breaks something real, and says what
// happens then.
type Story struct {
	board *Board
	do    func(context.Context, Order) error

	mu   sync.Mutex // guards the rest
	stop context.CancelFunc
	done chan struct{} // closed when the story that plays has ended
}

// NewStory makes a story about the cluster on the board. do carries out an order.
func NewStory(board *Board, do func(context.Context, Order) error) *Story {
	return &Story{board: board, do: do}
}

// Play tells one step, or all of them if step is 0. If a story plays already, it is stopped.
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
		if number > len(steps) && step == 0 {
			s.board.Change(func(st *State) { st.Story.Lines = append(st.Story.Lines, ending) })
		}
		s.board.Change(func(st *State) { st.Story.Playing = false })
	}()
	return nil
}

// Stop ends the story, and returns when nothing more will happen.
func (s *Story) Stop() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.end()
}

func (s *Story) end() {
	if s.stop != nil {
		s.stop()
		<-s.done
	}
}

// tell tells one step. It returns false if the step did not come to its end.
func (s *Story) tell(ctx context.Context, number int) bool {
	s.board.Change(func(st *State) {
		st.Story.Step, st.Story.Playing, st.Story.Lines = number, true, []string{}
	})
	t := &teller{ctx: ctx, story: s, read: time.Now()}
	t.restore()
	t.await(healthy)
	steps[number-1].tell(t)
	t.pause()
	if t.err == nil {
		return true
	}
	// Bring back what this step has broken.
	restoring, cancel := context.WithTimeout(context.WithoutCancel(ctx), restoreTimeout)
	defer cancel()
	after := &teller{ctx: restoring, story: s}
	after.restore()
	if ctx.Err() == nil {
		after.line("This did not work out: something else was broken at the same time, or the cluster has fewer than three voters. Play it again.")
	}
	return false
}

// teller tells one step. After an error, its methods do nothing.
type teller struct {
	ctx   context.Context
	story *Story
	read  time.Time // when the last line has been read
	err   error
}

// say adds a line, as soon as the one before has been read.
func (t *teller) say(format string, args ...any) {
	t.pause()
	t.line(format, args...)
}

// line adds a line at once.
func (t *teller) line(format string, args ...any) {
	if t.err != nil {
		return
	}
	text := fmt.Sprintf(format, args...)
	t.read = time.Now().Add(readTime + time.Duration(len(text))*readTimeOfLetter)
	t.story.board.Change(func(s *State) { s.Story.Lines = append(s.Story.Lines, text) })
}

// pause waits until the last line has been read.
func (t *teller) pause() {
	if t.err == nil && !wait(t.ctx, time.After(time.Until(t.read))) {
		t.err = t.ctx.Err()
	}
}

// await waits until f returns true.
func (t *teller) await(f func(*State) bool) {
	if t.err != nil {
		return
	}
	ctx, cancel := context.WithTimeout(t.ctx, stepTimeout)
	defer cancel()
	t.err = t.story.board.Await(ctx, f)
}

func (t *teller) do(a Action, name string) {
	if t.err == nil {
		t.err = t.story.do(t.ctx, Order{a, name})
	}
}

// restore brings back everything that is broken.
func (t *teller) restore() {
	var broken []string
	t.await(func(s *State) bool {
		for _, a := range s.Agents {
			if a.Condition != Up && a.Condition != Starting {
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

// healthy reports whether all agents work.
func healthy(s *State) bool {
	for _, a := range s.Agents {
		if a.Condition != Up {
			return false
		}
	}
	return s.Leader != ""
}
