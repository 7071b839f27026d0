//go:build stepwise

package promise

import (
	"math/rand/v2"
	"slices"
)

// restsMax ends a random schedule.
const restsMax = 30

// scenarioOf returns the scenario in which a random schedule begins, and the source of its other draws.
func scenarioOf(seed uint64) (*scenario, *rand.Rand) {
	r := rand.New(rand.NewPCG(seed, 0))
	return scenarios[r.IntN(len(scenarios))], r
}

// walk plays one random schedule, and returns its world and the broken promise, if any.
//
// Each schedule draws its own odds, and leaves many events and delays out altogether. A hole needs a few
// kinds of moves several times, and the other kinds only get in its way. If kinds is not empty, it names the
// events and the delayed pipes that are left in.
func walk(seed uint64, kinds []string) (*world, error) {
	s, r := scenarioOf(seed)
	w := s.begin()
	draw := func(odds ...float64) float64 { return odds[r.IntN(len(odds))] }
	leftIn := func(kind string, share float64) bool {
		if len(kinds) > 0 {
			return slices.Contains(kinds, kind)
		}
		return r.Float64() < share
	}
	eventOdds := make(map[*event]float64, len(events))
	eventShare, delayShare := draw(0.2, 0.3, 0.5), draw(0.1, 0.2, 0.3)
	for i := range events {
		if leftIn(events[i].name, eventShare) {
			eventOdds[&events[i]] = draw(0.3, 1, 1)
		}
	}
	eventOdds[&events[0]] = draw(0.1, 0.3, 1) // time always passes
	var delayOdds [atRest]float64
	for p := range delayOdds {
		if leftIn(pipes[p].name, delayShare) {
			delayOdds[p] = draw(0.2, 1, 3)
		}
	}
	resumeOdds := draw(0.3, 1, 2)

	for rests := 0; rests < restsMax && (w.owner != nil || w.app != nil && !w.app.ended() || w.kept.until > w.now); {
		next := w.next()
		chosen, sum := move{pipe: next}, 1.0
		if next == atRest {
			rests, sum = rests+1, 0
		}
		w.alternatives(next, func(m move) {
			odds := resumeOdds
			switch m.verb {
			case delaying:
				odds = delayOdds[m.pipe]
			case happens:
				odds = eventOdds[m.event]
			}
			if sum += odds; r.Float64()*sum < odds {
				chosen = m
			}
		})
		if err := w.playChecked(chosen); err != nil {
			return w, err
		}
	}
	return w, nil
}
