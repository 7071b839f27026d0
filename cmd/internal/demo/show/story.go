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
	// restoreTimeout limits the time to undo injected faults after an aborted step.
	restoreTimeout = 5 * time.Second
	// Each line gets readTime, plus readTimeOfLetter per character, before the story continues.
	readTime, readTimeOfLetter = time.Second, 35 * time.Millisecond
)

// ending is the closing line, shown only after all steps have played.
const ending = "Now take a lock yourself: the terminal in which the demo runs says what to type."

// failure replaces the lines of a step that cannot go on.
const failure = "This did not work out: something else was broken at the same time, or the cluster has fewer than three voters. Play it again."

// Telling is the progress of the story.
type Telling struct {
	// Steps has the titles of all steps.
	Steps []string `json:"steps"`
	// Step is the number of the current or last played step, or 0 before the first and after Stop.
	Step    int  `json:"step"`
	Playing bool `json:"playing"`
	// Lines is the current step's narration so far.
	Lines []string `json:"lines"`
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
		if number > len(steps) && step == 0 {
			s.board.Change(func(st *State) { st.Story.Lines = append(st.Story.Lines, ending) })
		}
		s.board.Change(func(st *State) { st.Story.Playing = false })
	}()
	return nil
}

// Stop ends the story, and waits for its goroutine to exit. It removes the story's lines, because the
// faults that they describe are undone.
func (s *Story) Stop() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.end()
	s.board.Change(func(st *State) { st.Story.Step, st.Story.Playing, st.Story.Lines = 0, false, []string{} })
}

func (s *Story) end() {
	if s.stop != nil {
		s.stop()
		<-s.done
	}
}

// tell plays one step. It returns false if the step failed or was cancelled.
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
	// Undo the faults that this step injected.
	restoring, cancel := context.WithTimeout(context.WithoutCancel(ctx), restoreTimeout)
	defer cancel()
	after := &teller{ctx: restoring, story: s}
	after.restore()
	if ctx.Err() == nil {
		s.board.Change(func(st *State) { st.Story.Lines = []string{failure} })
	}
	return false
}

// teller plays one step of the story. After an error, its methods do nothing.
type teller struct {
	ctx   context.Context
	story *Story
	read  time.Time // when the visitor should have finished reading the last line
	err   error
}

// say adds a line of narration after the previous line's reading time.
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

// pause gives the visitor time to read the last line.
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

// restore undoes the faults of all agents and workers.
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

// healthy reports whether all agents are up and there is a leader.
func healthy(s *State) bool {
	for _, a := range s.Agents {
		if a.Condition != Up {
			return false
		}
	}
	return s.Leader != ""
}
