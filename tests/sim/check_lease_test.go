package sim

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/tests/helpers/lockmodel"
)

// A new leader starts the leases again. So a lease that is over under two leaders has not been over
// all the time between.
func TestLeaseIsOverdueWithinOneTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, began := newLeaseCheck(), time.Now()
		commit := func(index, term uint64) {
			c.see(time.Since(began), &committed{index: index, term: term, entry: &command.Entry{WallNanos: time.Now().UnixNano()}})
		}
		readOver := func(index uint64) string {
			return c.see(time.Since(began), read{lock: "x", token: 3, index: index, over: true})
		}
		commit(1, 2)
		readOver(1)
		commit(2, 3)
		readOver(1) // a late answer of the old leader
		time.Sleep(2 * overdueMax)
		commit(3, 3)
		if wrong := readOver(3); wrong != "" {
			t.Errorf("at the first read of the new term: %s", wrong)
		}
		time.Sleep(2 * overdueMax)
		commit(4, 3)
		if readOver(4) == "" {
			t.Error("the new leader does not end the session, and the checker is silent")
		}
	})
}

func TestLeaseIsNotOverdueAcrossARenewal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, began := newLeaseCheck(), time.Now()
		for i, deadline := range []time.Duration{0, overdueMax, overdueMax} {
			index := uint64(i + 1)
			c.see(time.Since(began), &committed{index: index, term: 1, entry: &command.Entry{WallNanos: time.Now().UnixNano()}})
			wrong := c.see(time.Since(began), read{lock: "x", token: 3, index: index, over: true, passed: deadline})
			if sameLease := i == 2; (wrong != "") != sameLease {
				t.Errorf("read %d: got %q", index, wrong)
			}
			time.Sleep(2 * overdueMax)
		}
	})
}

// sessionHold is a fakeHold of a process, which may convert it.
type sessionHold struct {
	fakeHold
	by believer
}

func (h *sessionHold) owner() believer { return h.by }

// Ann converts her hold, it is force-released at once, and the lock is granted again. Either of its tokens
// excuses her belief. Ben, who has shared one of them, is excused only by that one.
func TestLeaseCheckFollowsARevokedConversion(t *testing.T) {
	const unrelated, former, converted, next = 1, 2, 3, 4
	for _, try := range []struct {
		holder         string
		knows, revoked uint64
		alarm          bool
	}{
		{"ann", former, converted, false},
		{"ann", converted, former, false},
		{"ann", former, unrelated, true},
		{"ann", former, next, true},
		{"ben", former, converted, true},
		{"ben", converted, former, true},
	} {
		c, ann := newLeaseCheck(), fsm.ID{1}
		c.see(0, opened{ann, soul{"ann"}})
		c.see(0, revoking{token: try.revoked, now: true})
		c.see(0, &committed{changes: []lockmodel.Change{
			{Became: lockmodel.Held, Hold: lockmodel.Hold{Session: ann, Lock: "x", Token: converted, Former: former}},
			{Became: lockmodel.Held, Hold: lockmodel.Hold{Lock: "x", Token: next}},
		}})
		if wrong := c.see(0, told{&sessionHold{fakeHold{try.holder, "x", try.knows}, soul{try.holder}}}); (wrong != "") != try.alarm {
			t.Errorf("%+v: got %q", try, wrong)
		}
	}
}
