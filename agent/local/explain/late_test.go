package explain

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/internal/telemetry/measure"
)

// A cancelled wait is logged once: with the account if the cancel is answered in time, and else with its first holder.
func TestCancelledWaitIsLoggedOnce(t *testing.T) {
	const (
		end   = 6 * time.Second
		told  = "holder_command=billing holder_mode=exclusive holder_for=4s holder_ended=still_held holders=2 position=1"
		first = "holder_command=shop holder_mode=exclusive unknown_for=5s position=1"
	)
	holder := &command.Holder{Session: []byte{1}}
	account := &linkpb.Account{Holder: holder, Command: "billing", HeldNanos: 4e9, Ended: "still_held", Holders: 2, SeenNanos: 5e9}
	for steps, want := range map[string]string{
		"end answer":        told,
		"answer end":        told,
		"end tick answer":   told,
		"end late answer":   first,
		"end stop":          first,
		"end empty":         first,
		"end answer answer": told,
		"end answer late":   told,
	} {
		var log strings.Builder
		r := New(slog.New(slog.NewTextHandler(&log, nil)), 0)
		w := r.Begin(nil, time.Second)
		w.Answered(&linkpb.Proposed{HeldBy: holder, HolderCommand: "shop"})
		w.Queued(1, "exclusive", time.Second)
		w.Cancelling()
		for step := range strings.FieldsSeq(steps) {
			map[string]func(){
				"end":    func() { w.End(measure.Cancelled, end, func() Subject { return Subject{Lock: "x"} }) },
				"answer": func() { w.Cancelled(account) },
				"empty":  func() { w.Cancelled(nil) },
				"tick":   func() { r.Tick(end + cancelPatience - 1) },
				"late":   func() { r.Tick(end + cancelPatience) },
				"stop":   r.Flush,
			}[step]()
		}
		if got := log.String(); strings.Count(got, "slow acquire") != 1 || !strings.Contains(got, want) {
			t.Errorf("after %q, the log has %q, want one line with %q", steps, got, want)
		}
	}
}
