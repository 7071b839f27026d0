package gossip

import (
	"context"
	"slices"
	"testing"
	"time"
)

// exchanges runs an exchanger, and calls f when its agent has seen that many others for two minutes. They all answer.
func exchanges(t *testing.T, others int, f func(*testing.T, *story)) {
	t.Helper()
	joins(t, nil, func(t *testing.T, s *story) {
		s.answers(manyAddresses(300), true)
		s.pool.Publish("s", "c", true)
		s.see(manyAddresses(others)...)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go newExchanger(s.pool, s.dial).run(ctx)
		time.Sleep(2 * time.Minute)
		if made := s.dials(); len(slices.Compact(made)) < 3 {
			t.Errorf("the first syncs were all with %v", made)
		}
		f(t, s)
	})
}

func (s *story) answers(addresses []string, yes bool) {
	s.set(func() {
		for _, address := range addresses {
			s.answer[address] = yes
		}
	})
}

// syncsWithin checks that the agent makes that many syncs within d, and none in the next hour.
func (s *story) syncsWithin(t *testing.T, d time.Duration, want int) {
	t.Helper()
	time.Sleep(d)
	if made := s.dials(); len(made) != want {
		t.Errorf("it synced with %v, want %d syncs", made, want)
	}
	time.Sleep(time.Hour)
	if made := s.dials(); len(made) > 0 {
		t.Errorf("it went on to sync with %v", made)
	}
}

func TestAgentCatchesUpAfterACut(t *testing.T) {
	for name, row := range map[string]struct {
		others int
		cut    time.Duration
		syncs  int
	}{
		"a small pool": {smallPoolMax - 1, time.Minute, 0},
		"a short cut":  {200, 1100 * time.Millisecond, 1},
	} {
		t.Run(name, func(t *testing.T) {
			exchanges(t, row.others, func(t *testing.T, s *story) {
				for range 5 {
					s.probesFail.Store(true)
					time.Sleep(row.cut)
					s.probesFail.Store(false)
					s.syncsWithin(t, 25*time.Second, row.syncs)
				}
			})
		})
	}
}

func TestAgentSyncsAfterALongCutUntilItSucceeds(t *testing.T) {
	exchanges(t, 200, func(t *testing.T, s *story) {
		s.probesFail.Store(true)
		s.syncsWithin(t, time.Minute, 0)
		s.answers(manyAddresses(200), false)
		s.probesFail.Store(false)
		time.Sleep(13 * time.Second)
		if len(s.dials()) == 0 {
			t.Error("it dialled nobody in 13 s")
		}
		time.Sleep(time.Minute)
		s.dials()
		s.answers(manyAddresses(200), true)
		s.syncsWithin(t, 13*time.Second, 1)
	})
}

func TestAgentCatchesUpAfterManyArrivals(t *testing.T) {
	for name, row := range map[string]struct{ before, after, syncs int }{
		"two halves merge":      {100, 200, 2},
		"two small ones merge":  {50, 100, 2},
		"the pool stays small":  {40, smallPoolMax - 1, 0},
		"a few agents are new":  {200, 200 + arrivalsMax, 0},
		"half of the pool dies": {200, 100, 0},
	} {
		t.Run(name, func(t *testing.T) {
			exchanges(t, row.before, func(t *testing.T, s *story) {
				s.see(manyAddresses(row.after)...)
				s.syncsWithin(t, 25*time.Second, row.syncs)
			})
		})
	}
}
