package leaks

import (
	"flag"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	benchload "github.com/raftlock/raftlock/tests/bench/load"
	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

var full = flag.Bool("full", false, "let TestCostGrowsWithTheJob come close to each client's limits")

const (
	// growthMax is how much more CPU time ten times the job may take. The square would be 100.
	growthMax = 25
	// nearHoldersMax is near the limit on a lock's holders, and on the locks of Node.js and Java.
	nearHoldersMax = 4090
)

// A job has a worker deal with n locks or waiters at once, and leaves none behind.
type job struct {
	name string
	run  func(s *sizing, w *worker, prefix string, n int)
	// largest has the full size for the workers that can do more than nearHoldersMax.
	largest map[string]int
}

var jobs = []job{
	{"holds", func(s *sizing, w *worker, prefix string, n int) { s.takeAndRelease(w, "hold", prefix, n) }, map[string]int{"go": 131_000, "asyncio": 131_000}},
	{"sharers", func(s *sizing, w *worker, prefix string, n int) { s.takeAndRelease(w, "share", prefix, n) }, nil},
	{"waiters", (*sizing).queue, map[string]int{"go": 131_000, "asyncio": 131_000}},
}

// sizing is an agent, and a small neighbour of the workers.
type sizing struct {
	t         *testing.T
	agent     *devagent.Member
	neighbour *raftlock.Client
}

func TestCostGrowsWithTheJob(t *testing.T) {
	needs.Long(t)
	// On a fast machine, the waiters of the Go client would exceed the rate limit.
	unlimited := []string{"RAFTLOCK_LIMIT_RATE=off", "RAFTLOCK_LIMIT_BURST=off"}
	c := devagent.StartCluster(t, devagent.Config{Bin: bin, Voters: 1, Env: unlimited})
	for _, name := range slices.Sorted(maps.Keys(clients)) {
		t.Run(name, func(t *testing.T) {
			host := c.Hosts[0]
			kept, err := host.Client.Lock(t.Context(), "neighbour of "+name)
			must(t, err)
			// Python gets its usual allocator: with malloc, its garbage collector pauses for most of a TTL.
			w := startWorker(t, name, slices.DeleteFunc(clients[name].command(t), func(word string) bool {
				return slices.Contains(countedHeap, word)
			}))
			w.patience = 30 * time.Minute // the lock passes to 131,000 waiters, with a log entry for each
			_, err = w.ask("use", host.Socket, raftlock.DefaultTTL.Milliseconds())
			must(t, err)
			for _, j := range jobs {
				n := 1000
				if *full {
					n = max(j.largest[name], nearHoldersMax)
				}
				t.Run(j.name, func(t *testing.T) {
					s := &sizing{t: t, agent: host, neighbour: host.Client}
					s.compare(w, j, n)
				})
			}
			must(t, kept.Unlock(t.Context()))
		})
	}
}

// compare runs a job of size n between two of a tenth, after a warm-up.
func (s *sizing) compare(w *worker, j job, n int) {
	var client, agent [4]time.Duration
	for i, size := range []int{min(n/10, 1000), n / 10, n, n / 10} {
		clientBefore, agentBefore := s.cpuTime(w.process.PID()), s.cpuTime(s.agent.PID())
		j.run(s, w, fmt.Sprintf("%s/%s/%d/", w.name, j.name, i), size)
		client[i], agent[i] = s.cpuTime(w.process.PID())-clientBefore, s.cpuTime(s.agent.PID())-agentBefore
	}
	for who, took := range map[string][4]time.Duration{"client": client, "agent": agent} {
		growth := float64(took[2]) / float64(max(took[1], took[3]))
		s.t.Logf("%d %s cost the %s %v, %.1f times as much as a tenth of them", n, j.name, who, took[2].Round(time.Millisecond), growth)
		if growth > growthMax {
			s.t.Errorf("that is more than %d times", growthMax)
		}
	}
}

func (s *sizing) cpuTime(pid int) time.Duration {
	used, err := benchload.CPUTime(pid)
	must(s.t, err)
	return used
}

// takeAndRelease has the same number of callers at every size, so that requests share log entries equally often.
func (s *sizing) takeAndRelease(w *worker, way, prefix string, n int) {
	const callers = 10
	for _, way := range []string{way, "release"} {
		must(s.t, w.call(way, prefix, callers, n/callers))
	}
}

// queue lets n callers ask for one lock at once. When all wait, it passes from each to the next.
func (s *sizing) queue(w *worker, prefix string, n int) {
	lock := prefix[:len(prefix)-1]
	held, err := s.neighbour.Lock(s.t.Context(), lock)
	must(s.t, err)
	done := make(chan error, 1)
	go func() { done <- w.call("queue", prefix, n, 1) }()
	queued := s.awaitWaiters(lock, n, done)
	must(s.t, held.Unlock(s.t.Context()))
	must(s.t, <-done)
	if queued != n {
		s.t.Fatalf("at most %d of %d callers waited at once", queued, n)
	}
}

// awaitWaiters returns the most waiters that the lock had. It gives up if the queue stops growing,
// because a worker reports a refusal only when all its callers have ended.
func (s *sizing) awaitWaiters(lock string, n int, done <-chan error) (most int) {
	grew := time.Now()
	for tick := time.Tick(moment); most < n && len(done) == 0 && time.Since(grew) < 2*time.Minute; <-tick {
		info, err := s.neighbour.Get(s.t.Context(), lock)
		if must(s.t, err); int(info.Waiters) > most {
			most, grew = int(info.Waiters), time.Now()
		}
	}
	return most
}
