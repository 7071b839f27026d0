package sim

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// TestSchedules runs random schedules until enough of them have exercised what they must.
// RAFTLOCK_SCHEDULES is how many are needed (default: 200). With RAFTLOCK_SEARCH=1m, it begins
// as many as it can in a minute instead. RAFTLOCK_SEED is the first seed (default: random).
// RAFTLOCK_FAR=1 runs far schedules.
func TestSchedules(t *testing.T) {
	needs.Only(t, "ci-search", "search")
	want := setting(t, "RAFTLOCK_SCHEDULES", 200)
	if testing.Short() {
		want = 20
	}
	seed := setting(t, "RAFTLOCK_SEED", rand.Uint64N(1<<40))
	t.Logf("schedules from seed %d", seed)
	sum := newTotals()
	more := func() bool { return sum.counted() < int(want) }
	if text := os.Getenv("RAFTLOCK_SEARCH"); text != "" {
		long, err := time.ParseDuration(text)
		if err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		want, more = math.MaxInt32, func() bool { return time.Since(began) < long }
	}
	var n uint64
	runPair := func() {
		t.Run(fmt.Sprintf("pair-%d", n/2), func(t *testing.T) {
			for _, seed := range []uint64{seed + n, seed + n + 1} {
				t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
					t.Parallel()
					runSchedule(t, seed, sum)
				})
			}
		})
		n += 2
	}
	for more() && !t.Failed() {
		if n > want+want/2+10 {
			t.Fatalf("only %d of %d schedules exercised what they must", sum.counted(), n)
		}
		runPair()
	}
	if sum.n < 200 || sum.far > 0 { // far schedules are shorter, and have their own test of what counts
		sum.print(t)
		return
	}
	// A rare fault is drawn in a fifth of the schedules, and there are dozens of those. By chance, one of them
	// often falls short, and then more schedules make up for it.
	for most := 4 * n; n < most && len(sum.tooRare()) > 0 && !t.Failed(); {
		runPair()
	}
	sum.print(t)
	sum.require(t)
}

// Without that, far schedules would show nothing that the others do not.
func TestEntriesOverlapInFarSchedules(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := New(t, 1)
		c := NewCluster(w, FarConfig(w))
		defer c.Close()
		if !RunSchedule(c).Counts() {
			t.Errorf("%d of %d entries overlapped", c.Checks.Count("overlapped"), c.Checks.Count("entries"))
		}
	})
}

func TestScheduleComparesAccounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := New(t, 2)
		c := NewCluster(w, ConfigOf(w))
		defer c.Close()
		if RunSchedule(c); c.Checks.Count("accounts of several") == 0 {
			t.Error("no wait behind several holders was compared")
		}
	})
}

func setting(t *testing.T, name string, otherwise uint64) uint64 {
	v := os.Getenv(name)
	if v == "" {
		return otherwise
	}
	n, err := strconv.ParseUint(v, 10, 64)
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	return n
}

func runSchedule(t *testing.T, seed uint64, sum *totals) {
	begun := time.Now()
	synctest.Test(t, func(t *testing.T) {
		w := New(t, seed)
		c := NewCluster(w, ConfigOf(w))
		defer c.Close()
		s := RunSchedule(c)
		sum.add(s)
	})
	sum.took(time.Since(begun))
}

// totals counts what many schedules have exercised together.
type totals struct {
	mu      sync.Mutex
	n, good int
	far     int
	virtual time.Duration
	real    time.Duration
	events  map[string]int
	faults  map[string]int
	relinks []time.Duration
	served  []time.Duration
}

func newTotals() *totals { return &totals{events: make(map[string]int), faults: make(map[string]int)} }

func (x *totals) counted() int {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.good
}

func (x *totals) took(d time.Duration) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.real += d
}

func (x *totals) add(s *Schedule) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.n++
	if s.Counts() {
		x.good++
	}
	if s.far() {
		x.far++
	}
	if s.c.cfg.TCP {
		x.events["real transports"]++
	}
	x.virtual += s.c.W.Now()
	x.events[string(s.Mode)]++
	if s.Mode == liveness {
		x.served = append(x.served, s.Served)
	}
	for what, n := range s.c.Checks.Counts() {
		x.events[what] += n
	}
	x.relinks = append(x.relinks, s.c.Checks.Relinks()...)
	x.events["hellos"] += int(s.hellos.Load())
	for what, n := range s.Faults {
		x.faults[what] += n
	}
}

func (x *totals) print(t *testing.T) {
	t.Logf("%d schedules, %d counted; %.0f virtual s, %.1f s of a core: %.0f virtual s/s",
		x.n, x.good, x.virtual.Seconds(), x.real.Seconds(), x.virtual.Seconds()/x.real.Seconds())
	t.Logf("exercised: %d elections, %d partitions, %d grants, %d hand-offs, %d expiries, %d waits resumed, %d repeats suppressed, %.2f virtual hours",
		x.events["elections"], x.partitions(), x.events["granted"], x.events["handed off"], x.events["expired"],
		x.events["waits resumed"], x.events["repeats suppressed"], x.virtual.Hours())
	t.Logf("an agent's first link after an Establish: half within %v, nine in ten within %v", x.relink(50), x.relink(90))
	if len(x.served) > 0 {
		t.Logf("once a majority was healthy for good, all were served: half within %v, the last within %v",
			quantile(x.served, 50), quantile(x.served, 100))
	}
	for _, m := range []map[string]int{x.events, x.faults} {
		var b strings.Builder
		for _, k := range slices.Sorted(maps.Keys(m)) {
			fmt.Fprintf(&b, "%s %d, ", k, m[k])
		}
		t.Log(strings.TrimSuffix(b.String(), ", "))
	}
}

// partitions counts the faults that separate hosts from each other.
func (x *totals) partitions() (n int) {
	for _, name := range []string{"partition", "partition into groups", "isolate leader", "one-way cut", "cut paths to the leader", "mute", "deaf", "heartbeats only", "transfer and step down"} {
		n += x.faults[name]
	}
	return n
}

// relink returns a quantile of the times that agents needed to link to a new leader.
func (x *totals) relink(percent int) time.Duration { return quantile(x.relinks, percent) }

func quantile(of []time.Duration, percent int) time.Duration {
	if len(of) == 0 {
		return 0
	}
	slices.Sort(of)
	return of[(len(of)-1)*percent/100].Round(time.Millisecond)
}

// tooRare returns the names of the faults that have struck less than once in eight schedules.
func (x *totals) tooRare() (names []string) {
	for _, f := range faults {
		if x.faults[f.name] < x.n/8 {
			names = append(names, f.name)
		}
	}
	return names
}

// require fails the run if it exercised too little of anything. The bounds are between a third
// and a half of the usual numbers.
func (x *totals) require(t *testing.T) {
	for _, name := range x.tooRare() {
		t.Errorf("only %d times %q in %d schedules", x.faults[name], name, x.n)
	}
	for what, percent := range map[string]int{
		"elections": 300, "links": 1500, "hellos": 1500, "fail-stops": 25, "detours": 15,
		"opened": 3000, "resumed": 300, "expired": 300, "ended": 3000, "ttl": 500,
		"granted": 6000, "handed off": 5000, "handles": 5000, "lost": 100, "revoked": 20, "gone": 30,
		"plain holds": 800, "renewed plain": 5000, "reads": 10000, "stopped for long": 10,
		"converted": 250, "kept for a minimum time": 80, "changes told": 2000, "holds by lines": 500, "lost by lines": 10,
		"shared plain holds": 2000, "patient leaders": 20, "failed: queue full": 150, "failed: rate limited": 70,
		"waits resumed": 300, "repeats suppressed": 130, "waiters served": 80, string(wildClocks): 4, "real transports": 4,
		"aimed cut": 5, "aimed restart from": 5, "aimed restart from, sent": 5, "aimed restart to": 5,
	} {
		if x.events[what]*100 < percent*x.n {
			t.Errorf("only %d %s in %d schedules; %d in a hundred are expected", x.events[what], what, x.n, percent)
		}
	}
	if half := x.relink(50); half > 300*time.Millisecond {
		t.Errorf("half the agents have no link %v after an Establish", half)
	}
	if most := 200 * x.n; x.events["hellos"] > most {
		t.Errorf("%d hellos in %d schedules: agents dial all the time", x.events["hellos"], x.n)
	}
}
