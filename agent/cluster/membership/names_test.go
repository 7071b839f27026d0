package membership

import (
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
				n := NewNames(nil)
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
