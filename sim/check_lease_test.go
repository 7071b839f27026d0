package sim

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/fsm/command"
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
