package sim

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"
)

// strike is one fault in a schedule's plan. It has a random generator of its own. So if
// one strike is left out, the others stay as they were.
type strike struct {
	s   *Schedule
	n   int // its number in the plan; the first is 1
	at  time.Duration
	of  *fault
	rng *rand.Rand
	// length is how long the fault lasts, if it is a lasting one.
	length time.Duration

	struck time.Duration // when it happened; 0 if it has not happened yet
	on     []string      // which hosts or applications it has hit
}

// omitted returns the numbers of the strikes to leave out. They are in the variable
// RAFTLOCK_OMIT, for example "3,5,7".
func omitted() map[int]bool {
	out := make(map[int]bool)
	for _, n := range strings.Split(os.Getenv("RAFTLOCK_OMIT"), ",") {
		if i, err := strconv.Atoi(strings.TrimSpace(n)); err == nil {
			out[i] = true
		}
	}
	return out
}

// plan draws the strikes. The first one is always the first of the mode's faults.
func (s *Schedule) plan() (plan []*strike) {
	if s.far() {
		return s.farPlan()
	}
	from := faults
	if s.Mode == replacement {
		from = slices.Concat(hostFaults, faults)
	}
	shares, at := sharesOf(from), 3*time.Second
	for n := 1; n <= 1+scheduleFaults; n++ {
		x := &strike{s: s, n: n, rng: s.c.W.Rand(fmt.Sprintf("fault/%d", n))}
		gap := x.upTo(faultGapMax)
		if x.rng.IntN(10) == 0 {
			gap += calmGap
		}
		x.of, x.length = one(x.rng, shares), 500*time.Millisecond+x.upTo(6*time.Second)
		if n == 1 {
			gap, x.of = 0, &from[0]
		}
		at += s.pace * gap
		x.at = at
		plan = append(plan, x)
	}
	return plan
}

// sharesOf lists each fault as often as its weight says.
func sharesOf(from []fault) (shares []*fault) {
	for i := range from {
		for range from[i].often {
			shares = append(shares, &from[i])
		}
	}
	return shares
}

// strike carries out the plan: it injects each fault at its time.
func (s *Schedule) strike(plan []*strike) {
	begun, out := s.c.W.Now(), omitted()
	for _, x := range plan {
		if s.far() {
			s.workers.Go(func() { s.burst(x.n, begun+x.at) })
		}
	}
	for _, x := range plan {
		s.pass(begun + x.at - s.c.W.Now())
		if out[x.n] {
			x.on = []string{"(left out)"}
			continue
		}
		x.struck = s.c.W.Now()
		s.Faults[x.of.name]++
		s.c.W.Logf("fault %d: %s", x.n, x.of.name)
		if !x.of.spares {
			s.c.Checks.disturb(0)
		}
		x.of.hit(x)
	}
}

// pass waits for d. If a check fails until then, the run ends here: the hour that may follow
// would only repeat the failure. Call it only from the test's own goroutine.
func (s *Schedule) pass(d time.Duration) {
	select {
	case <-time.After(d):
	case <-s.c.W.broken:
		s.c.W.tb.FailNow()
	}
}

// table returns the plan as text for people: which fault happened when, and what it hit.
func table(plan []*strike) string {
	var b strings.Builder
	fmt.Fprintf(&b, "faults (RAFTLOCK_OMIT=3,5 leaves those out):\n%3s %12s  %-24s %s\n", "n", "at", "fault", "on")
	for _, x := range plan {
		at := "-"
		if x.struck > 0 {
			at = x.struck.Round(time.Millisecond).String()
		}
		fmt.Fprintf(&b, "%3d %12s  %-24s %s\n", x.n, at, x.of.name, strings.Join(x.on, ", "))
	}
	return b.String()
}

// upTo returns a random duration below most.
func (x *strike) upTo(most time.Duration) time.Duration {
	return time.Duration(x.rng.Int64N(int64(most)))
}

// lasting calls undo after the strike's length, or when all faults end, if that is sooner.
func (x *strike) lasting(undo func()) {
	x.s.c.Checks.disturb(1)
	x.s.later(x.length, func() {
		undo()
		x.s.c.Checks.disturb(-1)
	})
}

// pause pauses a host. Its clock normally continues to run. With wildClocks it almost
// stops, as in a virtual machine that is frozen.
func (x *strike) pause(m *Member) {
	m.Host.Pause()
	if x.s.Mode != wildClocks {
		x.lasting(m.Host.Resume)
		return
	}
	m.Host.SetRate(1e-6)
	x.lasting(func() {
		m.Host.Resume()
		x.s.skew(m, x.rng)
	})
}

func one[T any](rng *rand.Rand, of []T) T { return of[rng.IntN(len(of))] }

// The following methods draw the target of a strike, and note it for the table.

func (x *strike) hits(m *Member) *Member {
	x.on = append(x.on, m.Host.Name)
	return m
}

func (x *strike) voter() *Member     { return x.hits(one(x.rng, x.s.c.voters())) }
func (x *strike) forwarder() *Member { return x.hits(one(x.rng, x.s.c.Forwarders)) }
func (x *strike) member() *Member    { return x.hits(x.s.c.pick(x.rng, x.s.c.everybody())) }

// leader returns the leader, or a random voter if there is none.
func (x *strike) leader() *Member {
	anybody := one(x.rng, x.s.c.voters()) // always drawn, so that later draws do not depend on the leader
	if l := x.s.c.Leader(); l != nil {
		return x.hits(l)
	}
	return x.hits(anybody)
}

// holder returns the member on whose host keptLock is held, and the TTL of the holder's
// session. If nobody holds it, it is a random member.
func (x *strike) holder() (*Member, time.Duration) {
	anybody := x.s.c.pick(x.rng, x.s.c.present())
	info := x.s.lockInfo(keptLock)
	for _, m := range x.s.c.everybody() {
		if m.name == info.Holder.GetAgent() {
			return x.hits(m), time.Duration(info.TTLNanos)
		}
	}
	return x.hits(anybody), scheduleTTLs[0]
}

// app returns a random living application, or nil if there is none.
func (x *strike) app() *App {
	apps := x.s.alive(nil)
	if len(apps) == 0 {
		return nil
	}
	a := one(x.rng, apps)
	x.on = append(x.on, a.Name+"@"+a.m.Host.Name)
	return a
}
