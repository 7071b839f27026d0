package cli

import (
	"errors"
	"testing"

	"github.com/raftlock/raftlock/api/reasons"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// The exit status of a refused request is the one that the table of reasons has.
func TestExitsAreThoseOfTheReasons(t *testing.T) {
	for why, refusal := range reasons.Table {
		code := reasons.ExitNotAcquired // of what has no row
		for _, o := range adviceTable {
			if errors.Is(&raftlock.Error{Reason: why}, o.err) {
				code = o.code
			}
		}
		if code != refusal.Exit {
			t.Errorf("%s: exit status %d, the table of reasons has %d", reasons.Name(why), code, refusal.Exit)
		}
	}
}
