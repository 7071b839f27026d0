package explain

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/agent/local/audit"
)

func TestAFloodIsCountedAndHidesNoRareLock(t *testing.T) {
	for name, x := range map[string]struct{ locks, processes, lines, rare int }{
		"a busy lock":     {1, 1000, linesOfLock, 1},
		"a busy process":  {1000, 1, linesOfProcess, 1},
		"all of the host": {1000, 1000, linesOfAll, 0},
	} {
		var out bytes.Buffer
		r := New(slog.New(slog.NewTextHandler(&out, nil)), 0)
		for i := range 1000 {
			r.Lost(Subject{Lock: fmt.Sprint("busy", i%x.locks), Caller: audit.Caller{PID: int32(i % x.processes)}}, Unknown, time.Second)
		}
		r.Lost(Subject{Lock: "rare", Caller: audit.Caller{PID: 5000}}, Unknown, time.Second)
		r.Tick(time.Second + interval)
		r.Flush()
		for text, want := range map[string]int{"lock=busy": x.lines, "lock=rare": x.rare, fmt.Sprintf(`line="hold lost" suppressed=%d`+"\n", 1001-x.lines-x.rare): 1} {
			if got := strings.Count(out.String(), text); got != want {
				t.Errorf("%s: %d lines have %s, want %d", name, got, text, want)
			}
		}
	}
}

func TestOutagesAreBounded(t *testing.T) {
	r := New(slog.New(slog.DiscardHandler), 0)
	for i := range time.Duration(1000) {
		r.LinkLost()
		r.LeaderAnswered(i)
	}
	if n := len(r.outages.past); n != outagesKept {
		t.Errorf("%d outages are kept", n)
	}
}
