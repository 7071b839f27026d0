package sim

import (
	"testing"
	"time"

	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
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

// A reader is stopped before it hears of its token, and has a long lease. Later, a reader with a short
// lease gets the same token.
func TestLeakOfASharedHoldCountsFromItsOwnGrant(t *testing.T) {
	const ttl, joined = time.Second, time.Minute
	c := newLeakCheck(&calm{judged: true}, &beliefs{})
	reader := func(session byte, ttl time.Duration) fsm.LockInfo {
		return fsm.LockInfo{Lock: "x", Holder: &command.Holder{Session: []byte{session}, Token: 1}, TTLNanos: uint64(ttl)}
	}
	both := census{leader: true, holds: []fsm.LockInfo{reader(1, time.Hour), reader(2, ttl)}}

	c.see(0, census{leader: true, holds: both.holds[:1]})
	if wrong := c.see(joined, both); wrong != "" {
		t.Errorf("when the second hold is new: %s", wrong)
	}
	if c.see(joined+outlives(ttl)+1, both) == "" {
		t.Error("the second hold outlives its lease, and the checker is silent")
	}
}
