package leaks

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

const (
	root = "../.."
	// patience bounds one command. It is long, because the host may be busy.
	patience = 2 * time.Minute
	// moment is a short timeout or maximum time.
	moment = 50 * time.Millisecond
	// settleWithin is how long a process may take to let go of what it no longer needs. Java's
	// pools keep an idle thread for a minute.
	settleWithin = 70 * time.Second
)

var duration = flag.Duration("for", 0, "repeat the calls for this long, of which a fifth is the warm-up (default: one round after a round of warm-up)")

// A usage says how much of each resource is in use. The heap and the state are in bytes.
type usage map[string]int

// The allowances say by how much a usage may rise, however long the test runs. They cover compiled
// code, pools, the calls of the running elections, and the connections of a new leader. The counts are
// lower than the number of calls of one way in one round.
var (
	clientAllowance = usage{"heap": 1 << 20, "threads": 20, "goroutines": 20, "tasks": 20, "timers": 20, "descriptors": lanes}
	agentsAllowance = usage{"heap": 8 << 20, "threads": 40, "goroutines": 100, "descriptors": 100, "sessions": lanes, "state": 16 << 10}
)

// bin is the directory with the programs.
var bin string

func TestMain(m *testing.M) {
	if os.Args[len(os.Args)-1] == asGoWorker {
		serveGo()
		return
	}
	needs.OnlyPackage(m, "leaks")
	os.Exit(devagent.Main(m, root, &bin))
}

// To try only some clients, name them as subtests: -run 'TestNothingGrows/(go|node)'.
func TestNothingGrows(t *testing.T) {
	needs.Long(t)
	workers := startWorkers(t)
	l := startLoad(t, workers, min(*duration/100, 5*time.Second))
	subjects := subjectsOf(l)
	warmUp := *duration / 5
	repeat(warmUp, l.round)
	for _, s := range subjects {
		s.before, s.locksBefore = s.measure(t), s.locks()
	}
	progress := time.Tick(2 * time.Minute)
	repeat(*duration-warmUp, func() {
		select {
		case <-progress:
			for _, s := range subjects {
				t.Log("so far,", s.describe(s.measure(t)))
			}
		default:
		}
		l.round()
	})
	settled := time.Now().Add(settleWithin)
	for _, s := range subjects {
		s.check(t, settled)
	}
}

// startWorkers leaves out the clients that this host cannot run.
func startWorkers(t *testing.T) (workers []*worker) {
	names := slices.Sorted(maps.Keys(clients))
	for _, name := range names {
		var command []string
		t.Run(name+" is installed", func(t *testing.T) { command = clients[name].command(t) })
		if command != nil {
			workers = append(workers, startWorker(t, name, command))
		}
	}
	if len(workers) == 0 {
		t.Fatalf("-run selects no client that is installed; the clients are %v", names)
	}
	return workers
}

// repeat calls f at least once, and until d has passed.
func repeat(d time.Duration, f func()) {
	began := time.Now()
	for f(); time.Since(began) < d; {
		f()
	}
}

// A subject is what must not grow: a worker, or the voters together.
type subject struct {
	name      string
	allowance usage
	measure   func(*testing.T) usage
	locks     func() int
	// These are from the end of the warm-up.
	before      usage
	locksBefore int
}

func subjectsOf(l *load) (subjects []*subject) {
	for _, w := range l.workers {
		subjects = append(subjects, &subject{name: w.name, allowance: clientAllowance, measure: w.measure, locks: func() int { return w.locks }})
	}
	return append(subjects, &subject{
		name: "agents", allowance: agentsAllowance,
		measure: func(t *testing.T) usage { return measureAgents(t, l.voters) },
		locks: func() (sum int) {
			for _, w := range l.workers {
				sum += w.locks
			}
			return sum
		},
	})
}

// check fails if the subject is still above its allowance at the deadline.
func (s *subject) check(t *testing.T, deadline time.Time) {
	now := s.measure(t)
	for tick := time.Tick(2 * time.Second); len(s.exceeded(now)) > 0 && time.Now().Before(deadline); {
		<-tick
		now = s.measure(t)
	}
	t.Log(s.describe(now))
	for _, what := range s.exceeded(now) {
		t.Errorf("a leak in %s: %s rose by %d, and at most %d is allowed", s.name, what, now[what]-s.before[what], s.allowance[what])
	}
}

func (s *subject) exceeded(now usage) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(now)), func(what string) bool { return now[what]-s.before[what] <= s.allowance[what] })
}

func (s *subject) describe(now usage) string {
	locks := s.locks() - s.locksBefore
	text := fmt.Sprintf("%s: %+.1f bytes for each of %d locks", s.name, float64(now["heap"]-s.before["heap"])/float64(locks), locks)
	for _, what := range slices.Sorted(maps.Keys(now)) {
		text += fmt.Sprintf(", %s %d (%+d)", what, now[what], now[what]-s.before[what])
	}
	return text
}

var must = devagent.Must
