package sim

import (
	"cmp"
	"context"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// These constants say how the stories are run with faults. The lease is short, so that a run
// does not wait long for what ends with the lease. It only has to be longer than an election.
const (
	framesTTL = 3 * time.Second
	// After the faults have ended, a hold, wait or session that no application knows is gone
	// within this time: its lease, and then a sweep, a confirm and a commit.
	framesLease = framesTTL + framesTTL/100 + time.Second
	// Raft frames and questions are many and alike. So only this many of their faults are
	// drawn for each story. RAFTLOCK_FRAMES=all takes every fault. With -short, only one in
	// framesShort of all faults is taken.
	framesSampled  = 100
	framesShort    = 4
	framesAttempts = 5
	framesRecords  = 5
	framesHitsMin  = 90 // percent of the runs in which the frame of the fault must occur
	// A fault stops one agent at most, and three voters go on without one. Five take twice the
	// CPU time.
	framesVoters = 3
	// Half of the CPU time of a run is spent until the cluster has its first leader. So
	// this many runs follow each other in one cluster, unless the story needs a new one (see
	// frameStory.anew). After each run the cluster must be whole again, and without sessions.
	framesTogether = 10
	// Frames still count for this long after the end of a story. In this time the leader tells
	// the others what is committed (within twice the CommitTimeout of package consensus), and
	// answers are acknowledged.
	framesTail = 500 * time.Millisecond
	// During a story the whole cluster is checked this often.
	framesLook = 100 * time.Millisecond
	// After this many failures the other faults of a story are skipped, because the failures
	// probably have one cause.
	framesFailuresMax = 3
)

// TestFrames runs every story without faults, and records its frames. Then it runs the story
// again for every frame and every fault that this frame can have. It fails if there are
// clearly fewer runs than when the story was written (see frameStory.least).
func TestFrames(t *testing.T) {
	needs.Only(t, "simulation")
	seed := setting(t, "RAFTLOCK_SEED", 1)
	used := processorTime(t)
	var sum framesSum
	for _, x := range frameStories {
		t.Run(x.name, func(t *testing.T) {
			r := &framesRun{story: x, seed: seed}
			r.all(t)
			sum.add(r)
			r.judge(t)
		})
	}
	used = processorTime(t) - used
	t.Logf("%d runs, %d of them missed their frame; %.0f virtual s in %.1f s of CPU time",
		sum.runs, sum.missed, sum.virtual.Seconds(), used.Seconds())
	if sum.missed*100 > sum.runs*(100-framesHitsMin) {
		t.Errorf("%d of %d runs missed their frame", sum.missed, sum.runs)
	}
}

type framesSum struct {
	runs, missed int
	virtual      time.Duration
}

func (s *framesSum) add(r *framesRun) {
	s.runs += r.runs
	s.missed += r.missed
	s.virtual += r.virtual
}

// framesRun is one story with all its reruns.
type framesRun struct {
	story  frameStory
	seed   uint64
	frames int

	mu           sync.Mutex // guards the rest
	runs, missed int
	failed       int
	ended        int // sessions that ended although their application lives
	virtual      time.Duration
	longest      time.Duration // the time of the longest successful call
}

func (r *framesRun) all(t *testing.T) {
	faults := r.record(t)
	t.Run("runs", func(t *testing.T) {
		for some := range slices.Chunk(r.sample(faults), r.story.together()) {
			t.Run(strings.ReplaceAll(some[0].String(), "/", "."), func(t *testing.T) {
				t.Parallel()
				r.rerun(t, some)
			})
		}
	})
}

func (r *framesRun) judge(t *testing.T) {
	t.Logf("%d frames, %d runs, %d missed; %d sessions ended with their agents, the longest call took %v",
		r.frames, r.runs, r.missed, r.ended, r.longest)
	if r.runs < r.story.least && !testing.Short() {
		t.Errorf("%d runs; there were %d", r.runs, r.story.least)
	}
}

// record runs the story a few times without a fault, and returns the faults of the run that
// has the most. The frames differ from run to run, and the number of reruns must not depend on
// a run with few frames.
func (r *framesRun) record(t *testing.T) []FrameFault {
	var faults []FrameFault
	t.Run("record", func(t *testing.T) {
		for n := range uint64(framesRecords) {
			synctest.Test(t, func(t *testing.T) {
				r.perform(t, r.seed+n, []FrameFault{{}}, func(s *stage) {
					if len(r.sample(s.recorded)) > len(r.sample(faults)) {
						faults, r.frames = s.recorded, s.frames
					}
				})
			})
		}
	})
	return faults
}

// sample takes every fault of the frames between applications, their agents and the leader. Of
// the other faults it takes some, chosen by a hash of their names.
func (r *framesRun) sample(faults []FrameFault) []FrameFault {
	if os.Getenv("RAFTLOCK_FRAMES") == "all" {
		return faults
	}
	var out, many []FrameFault
	for _, f := range faults {
		if !r.story.sampled && streamed(f.Frame.Kind) {
			out = append(out, f)
		} else {
			many = append(many, f)
		}
	}
	slices.SortFunc(many, func(a, b FrameFault) int { return cmp.Compare(a.rank(r.seed), b.rank(r.seed)) })
	out = append(out, many[:min(len(many), r.story.draw())]...)
	if !testing.Short() {
		return out
	}
	return slices.DeleteFunc(out, func(f FrameFault) bool { return f.rank(r.seed)%framesShort != 0 })
}

// rerun runs the story once for each of the faults. If the frame of a fault does not occur,
// rerun tries again with other seeds, each time in a new cluster.
func (r *framesRun) rerun(t *testing.T, faults []FrameFault) {
	r.mu.Lock()
	enough := r.failed >= framesFailuresMax
	r.runs += len(faults)
	r.mu.Unlock()
	if enough {
		return
	}
	defer func() {
		if t.Failed() {
			r.mu.Lock()
			r.failed++
			r.mu.Unlock()
		}
	}()
	together := r.story.together()
	for attempt := range uint64(framesAttempts) {
		var missed []FrameFault
		for some := range slices.Chunk(faults, together) {
			synctest.Test(t, func(t *testing.T) {
				r.perform(t, some[0].rank(r.seed+attempt), some, func(s *stage) {
					if s.aim.Hit() == nil {
						missed = append(missed, s.fault)
					}
				})
			})
			if t.Failed() {
				return
			}
		}
		if len(missed) == 0 {
			return
		}
		faults, together = missed, 1
	}
	r.mu.Lock()
	r.missed += len(faults)
	r.mu.Unlock()
}

// perform runs the story once for each fault, one run after the other in one cluster. It calls
// each after every run, and ends early if the test has failed.
func (r *framesRun) perform(t *testing.T, seed uint64, faults []FrameFault, each func(*stage)) {
	w := New(t, seed)
	var c *Cluster
	for _, f := range faults {
		s := &stage{c: c, story: r.story, fault: f}
		s.aim = AimAt(w, f, s.keeps)
		w.Logf("story %s: %s", r.story.name, f)
		if c == nil {
			if r.story.prepare == nil {
				s.aim.Arm(map[string]string{"v2": "voter", "v3": "voter", "v4": "voter", "v5": "voter"})
			}
			c = NewCluster(w, ClusterConfig{Voters: r.story.size(), Forwarders: 2})
			defer c.Close()
			s.c = c
		}
		r.stage(s)
		if each(s); t.Failed() {
			break
		}
		s.clear()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.virtual += w.Now()
}

// stage runs the story once, with its fault. Then it checks what must be true at the end of
// every run.
func (r *framesRun) stage(s *stage) {
	s.earlier = len(s.c.Apps())
	if r.story.prepare != nil {
		leader := s.c.WaitLeader(time.Minute)
		s.begin()
		r.story.prepare(s)
		roles := make(map[string]string)
		for _, m := range s.c.Voters {
			roles[m.Host.Name] = "voter"
		}
		roles[leader.Host.Name] = "leader"
		s.aim.Arm(roles)
	} else {
		s.begin()
	}
	defer s.cancel()
	defer s.watch()()
	r.story.tell(s)
	time.Sleep(framesTail)
	s.recorded, s.frames = s.aim.Faults(), len(s.aim.kept)
	s.end()
	ended := s.ended()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ended += ended
	r.longest = max(r.longest, s.longest)
}

// clear ends the applications of the run, and waits until the cluster has forgotten them.
func (s *stage) clear() {
	for _, a := range s.apps() {
		a.Kill()
		a.wait()
	}
	s.c.Wait(framesLease, "end without sessions", func() bool { return s.c.Leader() != nil && s.c.sessions() == 0 })
}

// keeps reports whether a frame belongs to the story. Raft's heartbeats do not, and neither do
// the links of agents without applications.
func (s *stage) keeps(f *Frame) bool {
	path, _, _ := strings.Cut(f.Kind, "/")
	switch path {
	case "raft":
		return !strings.HasPrefix(f.Kind, "raft/Heartbeat")
	case "ask":
		// While there is no leader, all agents ask each other who leads.
		return !strings.HasPrefix(f.Kind, "ask/term") || strings.HasPrefix(f.From, "f") || strings.HasPrefix(f.To, "f")
	case "connect", "connect-reply":
		// Now and then the voters probe the paths between them. If that fell into a recording, its many
		// faults would miss their frames in the reruns. A sampled story draws only a few of them, and a new
		// cluster connects in every run.
		return s.story.sampled || s.story.anew || strings.HasPrefix(f.From, "f") || strings.HasPrefix(f.To, "f")
	case "link-up":
		return s.story.everyLink || strings.HasPrefix(f.From, "f")
	case "link-down":
		return s.story.everyLink || strings.HasPrefix(f.To, "f")
	}
	return true
}

// end ends all faults, and checks what the story left behind.
func (s *stage) end() {
	c := s.c
	c.W.OnFrame(nil)
	for _, m := range c.Members() {
		if !m.Host.Up() {
			m.Host.Restart()
		}
	}
	c.WaitLeader(time.Minute)
	s.lastWaits()
	c.Settled(framesLease)
	c.Checks.Now()
	s.unlockAll()
	z := c.open(c.Forwarders[1], "z", framesTTL)
	for _, name := range []string{"x", "y", "w"} {
		s.soon(z, name)
	}
	c.Wait(framesLease, "end without sessions but those of the living", func() bool { return c.sessions() == s.living() })
	c.Checks.Now()
}

// watch checks the whole cluster again and again, until stop is called.
func (s *stage) watch() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	done := s.going(func() {
		var orphans framesOrphans
		for ctx.Err() == nil {
			s.c.Checks.Now()
			s.backed()
			orphans.look(s)
			select {
			case <-time.After(framesLook):
			case <-ctx.Done():
			}
		}
	})
	return func() { cancel(); <-done }
}

// backed checks that the cluster has a hold for every handle that is valid for its
// application.
func (s *stage) backed() {
	var before []*Handle
	for _, h := range s.handles() {
		if h.Valid() {
			before = append(before, h)
		}
	}
	held, ok := s.holds()
	if !ok {
		return
	}
	for _, h := range before {
		if held[h.Token] != h.Name && h.Valid() {
			s.c.W.Fail("%s's handle of %s with token %d is valid, and the cluster does not have it", h.App.Name, h.Name, h.Token)
		}
	}
}

// framesOrphans are the holds that have no valid handle, with the time at which each of them
// was first seen without one.
type framesOrphans struct {
	leader *Member
	since  map[uint64]time.Duration
}

// look fails the run if a hold has been without a valid handle for longer than its lease. The
// times start again with each new leader, because a new leader gives whole new leases.
func (o *framesOrphans) look(s *stage) {
	l := s.c.Leader()
	if l != o.leader || l == nil {
		o.leader, o.since = l, make(map[uint64]time.Duration)
	}
	held, ok := s.holds()
	if !ok {
		return
	}
	known := make(map[uint64]bool)
	for _, h := range s.handles() {
		known[h.Token] = h.Valid()
	}
	for token := range o.since {
		if held[token] == "" || known[token] {
			delete(o.since, token)
		}
	}
	for token, name := range held {
		since, old := o.since[token]
		switch {
		case known[token]:
		case !old:
			o.since[token] = s.c.W.Now()
		case s.c.W.Now()-since > framesLease:
			s.c.W.Fail("%s is held with token %d by nobody who knows, since %v", name, token, since)
			delete(o.since, token)
		}
	}
}

// holds returns all holds in the leader's state: the name of the lock for each token.
func (s *stage) holds() (held map[uint64]string, ok bool) {
	l := s.c.Leader()
	if l == nil {
		return nil, false
	}
	held = make(map[uint64]string)
	ok = l.Inspect(func(st *fsm.State) {
		page, _ := st.View().List(fsm.Filter{Limit: 100})
		for _, i := range page {
			if t := i.Holder.GetToken(); t != 0 {
				held[t] = i.Lock
			}
		}
	})
	return held, ok
}

// handles returns every handle that any application of this run ever got.
func (s *stage) handles() (out []*Handle) {
	for _, a := range s.apps() {
		a.mu.Lock()
		out = append(out, a.handles...)
		a.mu.Unlock()
	}
	return out
}
