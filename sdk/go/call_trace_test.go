package raftlock

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
)

// acquireSpans describes each acquire span and its children, with times in whole seconds since began.
func acquireSpans(r *tracetest.SpanRecorder, began time.Time) string {
	times := func(s sdktrace.ReadOnlySpan) string {
		return fmt.Sprintf("%d-%d", s.StartTime().Sub(began)/time.Second, s.EndTime().Sub(began)/time.Second)
	}
	var all []string
	for _, s := range r.Ended() {
		if s.Name() != spanAcquire {
			continue
		}
		attrs := attribute.NewSet(s.Attributes()...)
		lock, _ := attrs.Value(attrLock)
		outcome, _ := attrs.Value(attrOutcome)
		text := fmt.Sprintf("%s %s %s", lock.AsString(), outcome.AsString(), times(s))
		if s.Status().Code == codes.Error {
			text += " error"
		}
		for _, child := range r.Ended() {
			if child.Parent().Equal(s.SpanContext()) {
				text += fmt.Sprintf(", %s %s", child.Name(), times(child))
			}
		}
		all = append(all, text)
	}
	slices.Sort(all)
	return strings.Join(all, "; ")
}

func TestTraceNamesTheCause(t *testing.T) {
	type step func(*fakes, *fake)
	var (
		nothing  step = func(*fakes, *fake) {}
		away     step = func(_ *fakes, f *fake) { f.With(func() { f.Away = true }) }
		dies     step = func(a *fakes, f *fake) { away(a, f); f.BreakStream() }
		returns  step = func(_ *fakes, f *fake) { f.With(func() { f.Away = false }) }
		shy      step = func(_ *fakes, f *fake) { f.With(func() { f.Shy = true }) }
		cutOff   step = func(_ *fakes, f *fake) { f.tellReach(noQuorum) }
		taken    step = func(_ *fakes, f *fake) { f.OtherTakes("b") }
		released step = func(_ *fakes, f *fake) { f.OtherLeaves("b") }
		expires  step = func(a *fakes, _ *fake) { a.expire().OtherTakes("b") }
	)
	lock := func(ctx context.Context, c *Client) { _, _ = c.Lock(ctx, "b") }
	lockAll := func(ctx context.Context, c *Client) { _, _ = c.LockAll(ctx, []string{"b", "a", "b"}) }
	renamed := func(ctx context.Context, c *Client) {
		_, _ = c.Lock(ctx, "b", func(a *raftlockv1.Acquire) { a.Lock = "my/" + a.Lock })
	}
	for _, c := range []struct {
		name  string
		call  func(context.Context, *Client)
		steps []step // the first before the call, and then one each second
		want  string
	}{
		{"fast", lock, []step{nothing}, "b held 0-0"},
		{"renamed by an option", renamed, []step{nothing}, "my/b held 0-0"},
		{"the agent traces an ordinary wait", lock, []step{taken, released}, "b held 0-1"},
		{"the agent traces its missing leader", lock, []step{taken, cutOff}, "b cancelled 0-5"},
		{"no agent", lock, []step{away}, "b cancelled 0-5, no agent 0-5"},
		{"late agent", lock, []step{away, returns}, "b held 0-1, no agent 0-1"},
		{"slow open", lock, []step{shy}, "b cancelled 0-5, open session 0-5"},
		{"no leader for the open", lock, []step{shy, cutOff}, "b cancelled 0-5 error, no leader 0-5"},
		{"restart", lock, []step{taken, dies, returns, released}, "b held 0-3, wait 0-3, no agent 1-2"},
		{"killed without a leader", lock, []step{taken, cutOff, dies}, "b cancelled 0-5, wait 0-5, no leader 1-2, no agent 2-5"},
		{"queued again", lock, []step{taken, expires, released}, "b held 0-2, wait 0-1, open session 1-1"},
		{"several, fast", lockAll, []step{nothing}, "a held 0-0; b held 0-0"},
		{"several, one taken twice", lockAll, []step{taken, released}, "a held 0-1, wait 0-1; b held 0-1"},
		{"several, no agent", lockAll, []step{away}, "a cancelled 0-5, no agent 0-5; b cancelled 0-5, no agent 0-5"},
	} {
		t.Run(c.name, func(t *testing.T) {
			p, r := recorder()
			withClient(t, func(t *testing.T, a *fakes, client *Client, _ *logBook) {
				began := time.Now()
				ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
				defer cancel()
				c.steps[0](a, a.current.Load())
				go c.call(ctx, client)
				for _, next := range c.steps[1:] {
					time.Sleep(time.Second)
					next(a, a.current.Load())
				}
				<-ctx.Done()
				synctest.Wait()
				if got := acquireSpans(r, began); got != c.want || len(r.Started()) != len(r.Ended()) {
					t.Errorf("got %q, want %q; %d of %d spans ended", got, c.want, len(r.Ended()), len(r.Started()))
				}
			}, WithTracerProvider(p))
		})
	}
}

func TestTraceNamesTheSessionsBacklog(t *testing.T) {
	p, r := recorder()
	traced(t, p, func(t *testing.T, f *fake, s *Session) {
		f.With(func() { f.Deaf = true })
		for i := range unansweredMax {
			s.startAcquire(t.Context(), newLockRequest(&raftlockv1.Acquire{Lock: fmt.Sprint(i)}, nil), nil)
		}
		began := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, _ = s.Lock(ctx, "a")
		if got, want := acquireSpans(r, began), "a cancelled 0-1, backlog 0-1"; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
		f.With(func() { f.Deaf = false })
		f.BreakStream()
	})
}
