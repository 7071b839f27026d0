package load

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// losing is an application whose requests during an outage are never answered.
type losing struct {
	Application
	from, until time.Time
}

func (l losing) Lock(ctx context.Context, _ string) (func(context.Context) error, error) {
	if now := time.Now(); now.After(l.from) && now.Before(l.until) {
		<-ctx.Done()
	}
	return func(context.Context) error { return nil }, ctx.Err()
}

func TestProbesMeasureAnOutageThatOutlastsThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const outage = 3 * time.Second
		from := time.Now().Add(time.Second)
		a := &applications{share: 1, list: []Application{losing{from: from, until: from.Add(outage)}}}
		s, err := a.run(t.Context(), Request{Run: Probes, Workers: 1, Duration: 2 * time.Second})
		if resumed := s.ResumedAfter(from).Sub(from); err != nil || s.Pause != outage || resumed != outage {
			t.Errorf("paused for %v and resumed after %v, want %v: %v", s.Pause, resumed, outage, err)
		}
	})
}
