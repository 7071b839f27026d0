package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"
)

// speaksLines reports whether an application speaks JSON lines instead of using the Go SDK. In one
// of four schedules, half of them do.
func (s *Schedule) speaksLines(name string) bool {
	return s.c.W.Rand("lines").IntN(4) == 0 && s.c.W.Rand("lines/"+name).IntN(2) == 0
}

// workByLines is the workload of an application that uses JSON lines.
func (s *Schedule) workByLines(a *App, rng *rand.Rand) {
	for s.stop.Err() == nil && a.Alive() {
		ctx, cancel := context.WithTimeout(s.stop, 20*time.Second)
		c, err := a.openLines(ctx, one(rng, s.ttls), one(rng, []float64{0.99, 1, 1.01}))
		cancel()
		if err != nil {
			s.pause(rng, time.Second)
			continue
		}
		turns := 1 << rng.IntN(8)
		var lanes sync.WaitGroup
		for lane := range 1 + rng.IntN(2) {
			own := s.c.W.Rand(fmt.Sprintf("worker/%s/%d/%d", a.Name, turns, lane))
			lanes.Go(func() {
				for i := 0; i < turns && s.stop.Err() == nil && c.Believes(); i++ {
					s.stepByLines(c, own)
				}
			})
		}
		lanes.Wait()
		c.close()
	}
}

// stepByLines acquires and releases a lock, with the same variety as step and mix.
func (s *Schedule) stepByLines(c *lineClient, rng *rand.Rand) {
	ask := line{Name: s.lockName(rng), Priority: rng.IntN(2)}
	patience, holds := 100*time.Millisecond+s.pace*time.Duration(rng.Int64N(int64(8*time.Second))), time.Second
	switch rng.IntN(12) {
	case 0, 1:
		ask, holds = line{Name: keptLock}, 20*time.Second
	case 2:
		ask = line{Name: mixedLock, Shared: true}
	case 3:
		ask = line{Name: mixedLock, Permits: 2 + rng.IntN(2)}
	case 4:
		ask = line{Name: jobLock, Try: true, HoldAtLeast: new(1 + rng.IntN(6000))}
	case 5:
		ask.Try = true
	case 6: // so short that the cancel may overtake the acquire
		patience = time.Duration(rng.IntN(20)) * time.Millisecond
	}
	ctx, cancel := context.WithTimeout(s.stop, patience)
	defer cancel()
	l, err := c.lock(ctx, ask)
	if err != nil {
		if ctx.Err() == nil && c.Believes() && err.Error() != "HELD" {
			s.c.Checks.count("failed: " + err.Error())
		}
		s.rest(rng, 200*time.Millisecond)
		return
	}
	s.c.Checks.count("holds by lines")
	for ask.Name == jobLock && rng.IntN(2) == 0 && l.change(s.stop, 1000*rng.IntN(4)) == "OK" {
		s.c.Checks.count("minimum times changed")
	}
	select {
	case <-l.lost:
		s.c.Checks.count("lost by lines")
		s.c.Checks.tell(lost{c, l.name, l.token})
	case <-time.After(time.Duration(rng.Int64N(int64(s.pace * holds)))):
	case <-c.app.ctx.Done():
	case <-s.stop.Done():
	}
	ctx, done := context.WithTimeout(context.Background(), 30*time.Second)
	defer done()
	l.release(ctx, "")
}
