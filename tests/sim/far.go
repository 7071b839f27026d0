package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"
)

// This file has the far schedules. Their hosts are so far apart that the leader has several entries in
// flight, which needs load too. Load costs CPU time, so these schedules are short, and the load comes in
// bursts: one around each fault.

const (
	farFaults    = 7
	farGapMax    = 2500 * time.Millisecond
	farLengthMax = 2 * time.Second
	// A burst has burstLanes requests under way. It begins burstTrips round trips before its fault, and
	// ends as many after it.
	burstLanes = 6
	burstTrips = 6
	// overlappedMin is how many entries must overlap with the one before, for a schedule to count.
	overlappedMin = 20
)

// farFavoured are the faults that hit entries in flight. They are drawn farFavour times as often.
var farFavoured = []string{
	"crash leader", "crash voter", "isolate leader", "one-way cut", "heartbeats only", "loss", "stragglers", "repeats", "stall disk",
	"slow disk", "slow disk of the leader", "pause leader for a moment", "transfer", "transfer and step down", "remove voter",
}

const farFavour = 4

// FarConfig returns the configuration of the cluster for a far schedule. It depends on the seed.
func FarConfig(w *World) ClusterConfig {
	cfg, rng := ScheduleConfig(), w.Rand("cluster")
	cfg.Voters, cfg.Forwarders = one(rng, []int{3, 3, 5}), 1
	if modeOf(w) == liveness { // of three voters, a leader that reaches one other stays, and never serves the third
		cfg.Voters = 5
	}
	cfg.DelayLeast = 6*time.Millisecond + time.Duration(rng.Int64N(int64(20*time.Millisecond)))
	// With the larger spread, appends overtake each other.
	cfg.DelayMost = cfg.DelayLeast + one(rng, []time.Duration{time.Millisecond, 12 * time.Millisecond})
	return cfg
}

// far reports whether this is a far schedule.
func (s *Schedule) far() bool { return s.c.cfg.DelayLeast > 0 }

// farPlan draws the strikes of a far schedule.
func (s *Schedule) farPlan() (plan []*strike) {
	from := slices.Clone(faults)
	for i, f := range from {
		if slices.Contains(farFavoured, f.name) {
			from[i].often *= farFavour
		}
	}
	shares, at := sharesOf(from), time.Second
	for n := 1; n <= farFaults; n++ {
		x := &strike{s: s, n: n, rng: s.c.W.Rand(fmt.Sprintf("fault/%d", n))}
		at += x.upTo(farGapMax)
		x.at, x.of, x.length = at, one(x.rng, shares), 200*time.Millisecond+x.upTo(farLengthMax)
		plan = append(plan, x)
	}
	return plan
}

// burst runs an application that takes and releases locks without a rest, around the given time.
func (s *Schedule) burst(n int, around time.Duration) {
	trip := 2 * s.c.cfg.DelayMost
	s.sleep(around - burstTrips*trip - s.c.W.Now())
	rng := s.c.W.Rand(fmt.Sprint("burst/", n))
	a := s.c.StartApp(s.c.pick(rng, s.c.everybody()), fmt.Sprint("app-burst", n))
	defer a.Kill()
	ctx, cancel := context.WithTimeout(s.stop, 2*burstTrips*trip)
	defer cancel()
	if a.Open(ctx, scheduleTTLs[1]) != nil {
		return
	}
	var lanes sync.WaitGroup
	for lane := range burstLanes {
		own := s.c.W.Rand(fmt.Sprintf("burst/%d/%d", n, lane))
		lanes.Go(func() { s.hurry(ctx, a, own, trip) })
	}
	lanes.Wait()
}

func (s *Schedule) hurry(ctx context.Context, a *App, rng *rand.Rand, trip time.Duration) {
	for s.pause(rng, trip); ctx.Err() == nil && a.Alive(); s.pause(rng, trip) {
		if h, err := a.Lock(ctx, fmt.Sprint("burst", rng.IntN(4*burstLanes))); err == nil {
			s.giveUp(h)
		}
	}
}
