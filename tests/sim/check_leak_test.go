package sim

import (
	"testing"
	"time"

	"github.com/raftlock/raftlock/fsm"
)

// A slow leader still shows a session whose end a follower has applied. The owner's next plain session
// has the same id, and no believer until the answer arrives.
func TestLeakOfAPlainSessionCountsFromItsOpening(t *testing.T) {
	const ttl, reopened = time.Second, time.Minute
	c, id := newLeakCheck(&calm{judged: true}, &beliefs{}), fsm.PlainID("owner", "x")
	entry := func(kind fsm.EventKind) *committed {
		return &committed{outcome: fsm.Outcome{Events: [][]fsm.Event{{{Kind: kind, Session: id}}}}}
	}
	exists := census{leader: true, sessions: []fsm.SessionInfo{{ID: id, Plain: true, TTLNanos: uint64(ttl)}}}

	c.see(0, entry(fsm.EventEnded))
	c.see(0, exists)
	c.see(reopened, entry(fsm.EventOpened))
	if wrong := c.see(reopened, exists); wrong != "" {
		t.Errorf("when the session is new: %s", wrong)
	}
	if c.see(reopened+outlives(ttl)+1, exists) == "" {
		t.Error("the new session outlives its lease, and the checker is silent")
	}
}
