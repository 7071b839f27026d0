package sim

import (
	"testing"
	"time"

	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/tests/helpers/lockmodel"
)

// Two share a lock. One leaves, the other one writes alone and then shares the lock again. A third
// one who joins it then gets the token of the last conversion, and that answers its call.
func TestWhoJoinsAConvertedHoldIsAnswered(t *testing.T) {
	c := newWaitsCheck(nil, nil)
	see := func(what any) {
		t.Helper()
		if said := c.see(0, what); said != "" {
			t.Fatal(said)
		}
	}
	grant := func(token, former uint64) {
		see(&committed{changes: []lockmodel.Change{{Became: lockmodel.Held, Hold: lockmodel.Hold{Token: token, Former: former}}}})
	}
	for call := range uint64(2) {
		see(asked{call: call})
		grant(5, 0)
		see(answered{call: call, token: 5})
	}
	grant(6, 5)
	grant(7, 6)
	see(asked{call: 3})
	grant(7, 0)
	see(answered{call: 3, token: 7})
	see(asked{call: 4})
	if c.see(0, answered{call: 4, token: 7}) == "" {
		t.Error("one grant answered two calls")
	}
}

// A plain session may keep a wait from the time of a fault. The next session with its id may not.
func TestAbandonedWaitOfAReopenedPlainSession(t *testing.T) {
	c, id := newWaitsCheck(&calm{judged: true}, &beliefs{}), fsm.PlainID("owner", "x")
	abandoned := census{leader: true, sessions: []fsm.SessionInfo{{ID: id, Plain: true, Waits: 1}}}
	c.see(time.Minute, abandoned)
	if wrong := c.see(2*time.Minute, abandoned); wrong != "" {
		t.Errorf("for the session from the time of the fault: %s", wrong)
	}
	c.see(3*time.Minute, &committed{outcome: fsm.Outcome{Events: [][]fsm.Event{{{Kind: fsm.EventOpened, Session: id}}}}})
	c.see(3*time.Minute, abandoned)
	if c.see(4*time.Minute, abandoned) == "" {
		t.Error("the new session keeps a wait without a caller, and the checker is silent")
	}
}
