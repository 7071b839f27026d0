package show

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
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
	c.board.Update(agents, "n1", "")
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
	paused := func(name string) (is bool) {
		c.board.look(func(s *State) { is = s.Worker(name).Condition == Paused })
		return is
	}
	// While time passes, the voters elect a leader, and workers that were resumed write.
	pass := func(d time.Duration) {
		time.Sleep(d)
		c.board.Change(func(s *State) { s.Leader = cmp.Or(s.Leader, elect(s.Agents)) })
		for name, with := range late {
			if !paused(name) {
				delete(late, name)
				write(name, with)
				c.board.Report(name, Rests, 0)
			}
		}
	}
	for turn := 0; ctx.Err() == nil; turn++ {
		name := []string{"Ann", "Ben"}[turn%2]
		if paused(name) {
			continue
		}
		token++
		c.board.Report(name, Holds, token)
		c.board.Observe(Lock{name, token}, nil)
		pass(c.turn)
		if paused(name) {
			late[name] = token
			pass(c.turn / 3)
			continue
		}
		write(name, token)
		for c.board.Keeps(token) && ctx.Err() == nil {
			pass(c.turn / 10)
		}
		c.board.Report(name, Rests, 0)
	}
}

func (c *cluster) telling() (now Telling) {
	c.board.look(func(s *State) { now = s.Story })
	return now
}

// What a line can say about the present, and where the page shows that.
var statements = map[string]func(s *State, name string) bool{
	`(Ann|Ben) (?:holds|has kept|has got)`: func(s *State, name string) bool { return s.Lock.Worker == name && s.Worker(name).Doing == Holds },
	`(?:with|and) token (\d+)`:             func(s *State, token string) bool { return fmt.Sprint(s.Lock.Token) == token },
	`(\w+) leads now`:                      func(s *State, name string) bool { return s.Leader == name },
	`leads: (\w+)`:                         func(s *State, name string) bool { return s.Leader == name },
	`(\w+) is dead`:                        func(s *State, name string) bool { return s.Agent(name).Condition == Dead },
	`(\w+) is paused`:                      func(s *State, name string) bool { return s.Worker(name).Condition == Paused },
}

// listen returns the lines that the story shows until it has been over for a while. Each must agree with
// the board for as long as it is shown.
func (c *cluster) listen(t *testing.T) (lines []string) {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	_ = c.board.Await(ctx, func(s *State) bool { // it returns when ctx ends
		line := s.Story.Line
		if line != "" && !slices.Contains(lines, line) {
			lines = append(lines, line)
		}
		for pattern, shown := range statements {
			if said := regexp.MustCompile(pattern).FindStringSubmatch(line); said != nil && !shown(s, said[1]) {
				t.Errorf("the story says %q, but the board has %+v", line, s)
			}
		}
		return false
	})
	return lines
}

func TestStory(t *testing.T) {
	for _, c := range []struct {
		name      string
		step      int
		prepare   func(*State)
		did, says []string
	}{
		{"turns", 1, nil, nil, []string{"Four programs", "Ann holds the lock, with token 3", "Now Ben holds it, with token 4"}},
		{"the leader dies", 2, nil, []string{"kill n1", "restore n1"},
			[]string{"n1. We kill it", "n1 is dead. Ben holds the lock", "n2 leads now. Ben has kept the lock and token 4", "n1 runs again"}},
		{"the only voter", 2, func(s *State) { s.Agent("n2").Votes, s.Agent("n3").Votes = false, false }, nil, []string{"has one voter"}},
		{"a late write", 3, nil, []string{"pause Ben", "restore Ben"},
			[]string{"can be paused", "Ben is paused", "Ann has got the lock", "Ben does not know", "Refused. The logbook has seen token 5, and 4 is lower"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				demo := newCluster()
				if c.prepare != nil {
					demo.board.Change(c.prepare)
				}
				defer demo.begin()()
				time.Sleep(2 * time.Second)
				if err := NewStory(demo.board, demo.do).Play(c.step); err != nil {
					t.Fatal(err)
				}
				if lines := demo.listen(t); !slices.EqualFunc(lines, c.says, strings.Contains) {
					t.Errorf("said %q, want %q", lines, c.says)
				}
				if told := demo.telling(); told.Playing || told.Step != c.step {
					t.Errorf("%+v", told)
				}
				if !slices.Equal(demo.did, c.did) {
					t.Errorf("did %q, want %q", demo.did, c.did)
				}
			})
		})
	}
}

func TestWholeStory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		demo := newCluster()
		defer demo.begin()()
		story, began := NewStory(demo.board, demo.do), time.Now()
		if err := story.Play(0); err != nil {
			t.Fatal(err)
		}
		<-story.done
		if took, told := time.Since(began), demo.telling(); took > 80*time.Second || told.Line != ending {
			t.Errorf("it is to take about a minute, but after %s: %+v", took, told)
		}
	})
}

// A busy host or a command in a terminal can make a line false. The story then says so at once.
func TestStoryIsOvertaken(t *testing.T) {
	for _, c := range []struct {
		step   int
		line   string
		change func(*State)
	}{
		{2, "One of them leads", func(s *State) { s.Leader = "n3" }},
		{2, "is dead", func(s *State) { s.Lock.Worker = "" }},
		{3, "is paused", func(s *State) { s.Worker(s.Lock.Worker).Condition = Up }},
	} {
		synctest.Test(t, func(t *testing.T) {
			demo := newCluster()
			defer demo.begin()()
			story := NewStory(demo.board, demo.do)
			if err := story.Play(c.step); err != nil {
				t.Fatal(err)
			}
			if err := demo.board.Await(t.Context(), func(s *State) bool { return strings.Contains(s.Story.Line, c.line) }); err != nil {
				t.Fatal(err)
			}
			demo.board.Change(c.change)
			synctest.Wait()
			if told := demo.telling(); told.Playing || told.Line != failure || told.kept != (Lock{}) {
				t.Errorf("%s: %+v", c.line, told)
			}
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
		if told := demo.telling(); told.Playing || told.Step != 0 || told.Line != "" {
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
		told := demo.telling()
		if told.Playing || told.Step != 1 || told.Line != failure {
			t.Errorf("%+v", told)
		}
		if err := story.Play(4); err == nil {
			t.Error("there is a fourth step")
		}
	})
}
