package show

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// cluster is a small model of a demo: workers take turns, and the lock of a paused one expires.
type cluster struct {
	board *Board
	turn  time.Duration // how long a worker holds the lock
	mu    sync.Mutex    // guards the rest
	did   []string
	stuck string // an agent that cannot be brought back
}

func newCluster() *cluster {
	c := &cluster{turn: 3 * time.Second}
	var agents []Agent
	for _, name := range []string{"n1", "n2", "n3"} {
		agents = append(agents, Agent{Name: name, Votes: true, Condition: Up})
	}
	c.board = NewBoard(agents, []Worker{{Name: "Ann", Agent: "n1", Condition: Up}, {Name: "Ben", Agent: "n3", Condition: Up}})
	c.board.Update(agents, "n1")
	return c
}

func (c *cluster) do(_ context.Context, o Order) error {
	c.mu.Lock()
	c.did = append(c.did, fmt.Sprintf("%s %s", o.Do, o.Name))
	stuck := c.stuck
	c.mu.Unlock()
	c.board.Change(func(s *State) {
		condition := map[Action]Condition{Kill: Dead, Pause: Paused, Cut: CutOff, Restore: Up}[o.Do]
		if o.Name == stuck {
			return
		}
		if w := s.Worker(o.Name); w != nil {
			w.Condition = condition
			return
		}
		s.Agent(o.Name).Condition = condition
		if s.Leader == o.Name {
			s.Leader = ""
		}
	})
	return nil
}

// begin starts the workers. The function that it returns ends them.
func (c *cluster) begin() (end func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var working sync.WaitGroup
	working.Go(func() { c.work(ctx) })
	return func() {
		cancel()
		working.Wait()
	}
}

// elect returns the first agent that works, if most of them do.
func elect(agents []Agent) string {
	up := slices.DeleteFunc(slices.Clone(agents), func(a Agent) bool { return a.Condition != Up })
	if len(up) <= len(agents)/2 {
		return ""
	}
	return up[0].Name
}

// work lets the workers take turns until ctx ends.
func (c *cluster) work(ctx context.Context) {
	late := map[string]uint64{} // the tokens of paused workers
	var token, number uint64
	write := func(name string, with uint64) {
		refused := with < token
		if !refused {
			number++
		}
		c.board.Write(Entry{Number: number, Worker: name, Token: with, Refused: refused, Highest: token})
	}
	for turn := 0; ctx.Err() == nil; turn++ {
		var name string
		paused := false
		c.board.Change(func(s *State) {
			if s.Leader == "" {
				s.Leader = elect(s.Agents)
			}
			w := &s.Workers[turn%len(s.Workers)]
			name, paused = w.Name, w.Condition == Paused
		})
		if paused {
			continue
		}
		if with := late[name]; with != 0 {
			delete(late, name)
			write(name, with)
		}
		token++
		c.board.Report(name, Holds, token)
		c.board.Change(func(s *State) { s.Lock = Lock{name, token} })
		time.Sleep(c.turn)
		c.board.Change(func(s *State) { paused = s.Worker(name).Condition == Paused })
		if paused {
			late[name] = token
			time.Sleep(c.turn / 3)
			continue
		}
		write(name, token)
		c.board.Report(name, Rests, 0)
	}
}

func (c *cluster) telling(t *testing.T) (now Telling) {
	if err := c.board.Await(t.Context(), func(s *State) bool { now = s.Story; now.Lines = slices.Clone(now.Lines); return true }); err != nil {
		t.Fatal(err)
	}
	return now
}

func TestStory(t *testing.T) {
	for _, c := range []struct {
		step      int
		did, says []string
	}{
		{1, nil, []string{"Four programs", "token", "Now it was"}},
		{2, []string{"kill n1", "restore n1"}, []string{"n1. We kill it", "n1 is dead. Ben holds the lock", "n2 leads now. Ben has kept the lock and token", "We start n1 again"}},
		{3, []string{"pause Ben", "restore Ben"}, []string{"can be paused", "Ben is paused", "Ann has got the lock", "Ben goes on", "Refused. The logbook has seen token"}},
	} {
		t.Run(titles()[c.step-1], func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				demo := newCluster()
				defer demo.begin()()
				time.Sleep(2 * time.Second)
				story := NewStory(demo.board, demo.do)
				began := time.Now()
				if err := story.Play(c.step); err != nil {
					t.Fatal(err)
				}
				<-story.done
				told := demo.telling(t)
				if told.Playing || told.Step != c.step || len(told.Lines) != len(c.says) {
					t.Fatalf("%+v", told)
				}
				for i, want := range c.says {
					if !strings.Contains(told.Lines[i], want) {
						t.Errorf("line %d is %q, without %q", i+1, told.Lines[i], want)
					}
				}
				if !slices.Equal(demo.did, c.did) {
					t.Errorf("did %q, want %q", demo.did, c.did)
				}
				if took := time.Since(began); took > 40*time.Second {
					t.Errorf("this step takes %s: all of them are to take a minute", took)
				}
			})
		})
	}
}

// Whoever stops the story gets back a cluster that works, and no line that says otherwise.
func TestStoryIsStopped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		demo := newCluster()
		defer demo.begin()()
		story := NewStory(demo.board, demo.do)
		if err := story.Play(2); err != nil {
			t.Fatal(err)
		}
		if err := demo.board.Await(t.Context(), func(s *State) bool { return s.Agent("n1").Condition == Dead }); err != nil {
			t.Fatal(err)
		}
		story.Stop()
		if want := []string{"kill n1", "restore n1"}; !slices.Equal(demo.did, want) {
			t.Errorf("did %q, want %q", demo.did, want)
		}
		if told := demo.telling(t); told.Playing || told.Step != 0 || len(told.Lines) != 0 {
			t.Errorf("%+v", told)
		}
	})
}

func TestStoryThatCannotGoOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		demo := newCluster()
		demo.stuck = "n3"
		demo.board.Change(func(s *State) { s.Agent("n3").Condition = Dead })
		story := NewStory(demo.board, demo.do)
		if err := story.Play(0); err != nil {
			t.Fatal(err)
		}
		<-story.done
		told := demo.telling(t)
		if told.Playing || told.Step != 1 || len(told.Lines) != 1 || !strings.Contains(told.Lines[0], "Play it again") {
			t.Errorf("%+v", told)
		}
		if err := story.Play(4); err == nil {
			t.Error("there is a fourth step")
		}
	})
}
