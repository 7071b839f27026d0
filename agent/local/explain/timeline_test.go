package explain

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/agent/local/audit"
	"github.com/raftlock/raftlock/internal/telemetry/measure"
)

func TestAnOutageCountsAsWaitIfTheLockIsStillTakenAfterIt(t *testing.T) {
	// Each story begins in the queue. Its steps are events, and the times between them.
	for _, c := range []struct{ name, story, want string }{
		{"cut off", "1s answer cut 5s answer queued 2s", "cause=wait wait=8s outage_in_wait=5s"},
		{"paused", "1s answer 5s paused answer 2s", "cause=wait wait=8s outage_in_wait=5s"},
		{"a silent leader", "1s answer beat 5s answer 2s", "cause=wait wait=8s outage_in_wait=5s"},
		{"granted during the pause", "1s answer 5s paused", "cause=agent_paused wait=1s agent_paused=5s"},
		{"the outage held up the release", "1s answer cut 5s answer queued 100ms", "cause=no_leader wait=1.1s no_leader=5s"},
		{"a slow reconcile reports the grant", "1s answer cut 5s answer 2s", "cause=no_leader wait=3s no_leader=5s"},
		{"the wait ends in the outage", "1s answer cut 5s", "cause=no_leader wait=1s no_leader=5s"},
		{"it ends in a second outage", "cut 2s answer queued 1s answer cut 5s", "cause=no_leader wait=3s no_leader=5s outage_in_wait=2s"},
	} {
		var out bytes.Buffer
		var now, elapsed time.Duration
		r := New(slog.New(slog.NewTextHandler(&out, nil)), now)
		r.LeaderAnswered(now)
		timeline := r.Begin(nil, now)
		timeline.Queued(3, "permit", now)
		for step := range strings.FieldsSeq(c.story) {
			switch step {
			case "answer":
				r.LeaderAnswered(now)
			case "beat":
				r.BeatSent(now)
			case "cut":
				r.LinkLost()
			case "paused":
				r.Paused(now-elapsed, now)
			case "queued":
				timeline.Queued(1, "permit", now)
			default:
				var err error
				if elapsed, err = time.ParseDuration(step); err != nil {
					t.Fatal(err)
				}
				now += elapsed
			}
		}
		timeline.End(measure.Granted, now, func() Subject { return Subject{Lock: "x"} })
		if want := c.want + " unknown_for=" + now.String() + " position=3 mode=permit\n"; !strings.HasSuffix(out.String(), want) {
			t.Errorf("%s: got %swant %s", c.name, &out, want)
		}
	}
}

// A wait from 1s to 6s is granted. Its line is written after a renewal of 2s, which is no part of the wait.
func TestTheLineSaysWhatTheAccountDoesNotCover(t *testing.T) {
	for want, account := range map[string]*linkpb.Account{
		"holders=1 position=1":                   {Holders: 1, SeenNanos: 4.9e9},
		"holders=1 unknown_for=4s position=1":    {Holders: 1, SeenNanos: 1e9},
		"holders=1 unknown_for=100ms position=1": {Holders: 1, SeenNanos: 4.9e9, Partial: true},
	} {
		var out bytes.Buffer
		timeline := New(slog.New(slog.NewTextHandler(&out, nil)), 0).Begin(nil, time.Second)
		timeline.Queued(1, "exclusive", time.Second)
		timeline.Granted(account)
		timeline.Enter(Renew, 6*time.Second)
		timeline.End(measure.Granted, 8*time.Second, func() Subject { return Subject{Lock: "x"} })
		if !strings.Contains(out.String(), want) {
			t.Errorf("got %swant %s", &out, want)
		}
	}
}

func TestEachOutcomeHasItsOwnBudget(t *testing.T) {
	for _, c := range []struct{ locks, processes, lines int }{{1, 200, linesOfLock}, {200, 1, linesOfProcess}, {200, 200, linesOfAll}} {
		var out bytes.Buffer
		r := New(slog.New(slog.NewTextHandler(&out, nil)), 0)
		for _, outcome := range []string{measure.Granted, measure.Cancelled, measure.Ended} {
			for i := range 200 {
				r.Begin(nil, 0).End(outcome, 2*time.Second, func() Subject {
					return Subject{Lock: fmt.Sprint(i % c.locks), Caller: audit.Caller{PID: int32(i % c.processes)}}
				})
			}
			if got := strings.Count(out.String(), "outcome="+outcome); got != c.lines {
				t.Errorf("%+v: %d lines have the outcome %s", c, got, outcome)
			}
		}
	}
}
