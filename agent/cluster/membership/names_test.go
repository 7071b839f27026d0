package membership

import (
	"bytes"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// A name belongs to the only agent that has it. If two agents had it at once for longer than a
// dead agent can seem to be alive, it proves nothing, also after one of them has gone.
func TestNames(t *testing.T) {
	agent := func(server string, dead bool) Member { return Member{Name: "a", ServerID: server, Dead: dead} }
	one, gone, two := agent("1", false), agent("1", true), agent("2", false)
	for name, c := range map[string]struct {
		overlap time.Duration
		alone   bool
	}{"one after the other": {0, true}, "the old one seems to be alive": {30 * time.Second, true}, "two hosts": {2 * time.Minute, false}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := NewNames(nil, nil)
				n.look([]Member{one})
				time.Sleep(time.Hour)
				if got := n.Alone("a", "1"); got != time.Hour {
					t.Errorf("the first agent has been alone for %v", got)
				}
				if c.overlap > 0 {
					n.look([]Member{one, two})
					time.Sleep(c.overlap)
				}
				if n.Alone("a", "1") != 0 && c.overlap > 0 || n.Alone("a", "2") != 0 {
					t.Error("one of two agents is alone")
				}
				n.look([]Member{two, gone})
				time.Sleep(time.Minute)
				if got := n.Alone("a", "2"); got != time.Minute && c.alone || got != 0 && !c.alone {
					t.Errorf("the second agent has been alone for %v", got)
				}
			})
		})
	}
}

// changingView is a View whose members the test replaces.
type changingView struct {
	View
	members atomic.Pointer[[]Member]
	changed chan struct{}
}

func (v *changingView) Members() []Member        { return *v.members.Load() }
func (v *changingView) Changed() <-chan struct{} { return v.changed }

// The warning comes within ten seconds, names both agents, and is repeated once a minute for as
// long as both run.
func TestTwoAgentsOfOneNameAreWarnedOf(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		one := Member{Name: "b", ServerID: "1", Address: "x:1", GossipAddress: "x:2"}
		other := Member{Name: "b", ServerID: "2", Address: "y:1", GossipAddress: "y:2"}
		starting, dead := Member{Name: "b"}, Member{Name: "b", ServerID: "3", Dead: true}
		var log bytes.Buffer
		view := &changingView{changed: make(chan struct{})}
		view.members.Store(new([]Member))
		go NewNames(view, slog.New(slog.NewTextHandler(&log, nil))).Watch(t.Context())
		for i, step := range []struct {
			members  []Member
			lasting  time.Duration
			warnings int
		}{
			{[]Member{one, starting, dead}, time.Hour, 0},
			{[]Member{one, other}, 3 * time.Second, 0},
			{[]Member{one}, time.Minute, 0},
			{[]Member{dead, one, starting, other}, 9 * time.Second, 1},
			{[]Member{one, other}, 50 * time.Second, 1},
			{[]Member{one, other}, 15 * time.Second, 2},
			{[]Member{other}, time.Hour, 2},
		} {
			synctest.Wait()
			view.members.Store(&step.members)
			view.changed <- struct{}{}
			time.Sleep(step.lasting)
			synctest.Wait()
			const line = `another --name" agent=b living=2 one="x:1 (gossip x:2)" one_server_id=1 other="y:1 (gossip y:2)" other_server_id=2`
			if text := log.String(); strings.Count(text, line) != step.warnings || strings.Count(text, "\n") != step.warnings {
				t.Fatalf("step %d: want %d warnings, have:\n%s", i, step.warnings, text)
			}
		}
	})
}
