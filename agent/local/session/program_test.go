package session

import (
	"slices"
	"strings"
	"testing"
	"time"

	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/internal/telemetry/tracing"
)

func TestAnyProgramNameBecomesShortText(t *testing.T) {
	for given, want := range map[string]string{
		"checkout":                       "checkout",
		"Kasse für Süd":                  "Kasse für Süd",
		" a\x1b[2J\tb\u202e\u0085\xff\n": "a[2Jb",
		"\xff\x00":                       "",
		strings.Repeat("x", 1<<17):       strings.Repeat("x", 64),
		strings.Repeat("€", 22):          strings.Repeat("€", 21),
	} {
		var p program
		if p.note([]byte(given)); p.name != want {
			t.Errorf("%.40q becomes %q, want %q", given, p.name, want)
		}
	}
}

// One acquire at a time carries the name, until the log has answered one.
func TestProgramGoesWithOneAcquire(t *testing.T) {
	tracedSide(t, func(t *testing.T, s *side, r *tracetest.SpanRecorder) {
		a := s.opened(9 * time.Second)
		a.say(&api.SessionRequest{ProgramName: []byte("checkout")})
		a.acquireIn(sampled, 2, "w")
		first := s.proposal()
		a.acquire(3, "x")
		second := s.proposal()
		s.applied(second, held(3, "x", 7))
		s.applied(first, &command.Result{Code: command.Code_CODE_RATE_LIMITED})
		if got := span(t, r, tracing.Serve).Attributes(); !slices.Contains(got, tracing.Command.String("checkout")) {
			t.Errorf("the span has the attributes %v", got)
		}
		a.acquire(4, "y")
		third := s.proposal()
		s.applied(third, held(4, "y", 8))
		a.release(5, 4, 8)
		s.applied(s.proposal(), &command.Result{})
		a.acquire(6, "z")
		got := strings.Join([]string{first.Program, second.Program, third.Program, s.proposal().Program}, ",")
		if want := "checkout,,checkout,"; got != want {
			t.Errorf("the acquires carry %q, want %q", got, want)
		}
	})
}
