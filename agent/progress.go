package agent

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

// ErrNoProgress: a part of the agent did not answer in time, or answered with an
// error. It may still recover. If it does not, only a restart helps.
var ErrNoProgress = errors.New("no progress")

// progressKey names the small file that is written to see whether the disk still
// works.
const progressKey = "progress"

// saveInterval is the time between two saves of that file by a forwarder. Each costs the file system two commits.
const saveInterval = time.Minute

// progress is the state of the liveness probe. Only one probe runs at a time and later callers
// share its result, so goroutines do not pile up if a part hangs.
type progress struct {
	// writing has one element while a forwarder's background test write is running, so that a hung
	// disk blocks only one goroutine.
	writing chan struct{}
	savedAt time.Time // when progressKey was last saved; guarded by writing

	mu    sync.Mutex // guards the rest
	asked *asked     // nil if no probe is running
}

func newProgress() progress { return progress{writing: make(chan struct{}, 1)} }

// asked is a running probe.
type asked struct {
	done chan struct{}
	err  error // readable once done is closed

	mu sync.Mutex // guards at
	at string     // the part that is being probed
}

// Progress probes every part of this agent that can hang, and returns nil when all have answered.
// If a probe is already running, Progress waits for that one. The parts are:
//   - the ticker, which drives heartbeats and deadlines
//   - the router, which finds the leader and keeps the link to it
//   - on a Raft member: Raft's main loop, the state machine, the proposer, and the disk, which has
//     to finish its test write or return an error
//   - on the leader: its leases
//
// No other agent is needed: an agent that is alone makes progress.
//
// The error wraps ErrNoProgress, and names the part that failed or had not answered when ctx ended.
// The caller may retry.
//
// An agent that is not a Raft member can serve without its disk. A hung disk on such an agent is
// only logged. Progress works only while Run runs.
func (a *Agent) Progress(ctx context.Context) error {
	q := a.ask()
	select {
	case <-q.done:
		return q.err
	case <-ctx.Done():
		return fmt.Errorf("%w: %s: %w", ErrNoProgress, q.where(), ctx.Err())
	}
}

func (q *asked) where() string {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.at
}

// ask starts a probe, or returns the running one.
func (a *Agent) ask() *asked {
	p := &a.progress
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.asked != nil {
		return p.asked
	}
	q := &asked{done: make(chan struct{}), at: "start"}
	p.asked = q
	// Run does not wait for this goroutine, because a hung disk would then block shutdown.
	go func() {
		q.err = a.askParts(q)
		p.mu.Lock()
		p.asked = nil
		p.mu.Unlock()
		close(q.done)
	}()
	return q
}

func (a *Agent) askParts(q *asked) error {
	for _, part := range []struct {
		name string
		ask  func() error
	}{
		{"ticker", a.probeTicker},
		{"router", a.probeRouter},
		{"consensus", a.probeConsensus},
		{"leases", a.probeLeases},
		{"disk", a.probeDisk},
	} {
		q.mu.Lock()
		q.at = part.name
		q.mu.Unlock()
		if err := part.ask(); err != nil {
			return fmt.Errorf("%w: %s: %w", ErrNoProgress, part.name, err)
		}
	}
	return nil
}

// probeTicker tests that the ticker goroutine is alive: it blocks until that goroutine has completed
// one check of the deadlines.
func (a *Agent) probeTicker() error {
	return a.ProbeTicker(context.Background()) // it returns when the agent stops
}

// probeRouter returns when the router has answered.
func (a *Agent) probeRouter() error {
	return a.router.Probe()
}

func (a *Agent) probeConsensus() error {
	node := a.Node()
	if node == nil {
		return nil
	}
	err := node.Probe(context.Background()) // closing the node unblocks Probe
	if a.Node() != node {
		return nil // the server was stopped on purpose meanwhile
	}
	return err
}

func (a *Agent) probeLeases() error {
	if leader := a.raft.Leader(); leader != nil {
		leader.Probe()
	}
	return nil
}

// probeDisk waits for the test write that a Raft member makes every 2 s anyway. Without this test a
// disk that hangs could stay unnoticed: a leader with nothing to write goes on leading, and its
// followers still receive its heartbeats.
//
// A write error, such as a full disk, does not fail the probe: parts that need to write stop by
// themselves, and a forwarder can work with a full disk.
//
// An agent that is not a Raft member does not wait for its disk at all. It starts a write, or logs a
// warning if the previous probe's write is still unfinished.
func (a *Agent) probeDisk() error {
	if a.Node() != nil {
		a.vitals.AwaitWrite()
		return nil
	}
	select {
	case a.progress.writing <- struct{}{}:
		go func() {
			err := a.writeAsForwarder()
			if err != nil {
				a.cfg.Log.Warn("the data directory cannot be written to", "error", err)
			}
			<-a.progress.writing
		}()
	default:
		a.cfg.Log.Warn("the data directory does not answer: this forwarder keeps serving, but could not restart")
	}
	return nil
}

// writeAsForwarder makes a test write. Now and then it saves a file instead, which also shows whether the
// directory takes new ones.
func (a *Agent) writeAsForwarder() error {
	if a.cfg.Host.Write != nil && time.Since(a.progress.savedAt) < saveInterval {
		return a.cfg.Host.Write()
	}
	a.progress.savedAt = time.Now()
	return a.cfg.Store.Save(progressKey, []byte{'\n'})
}

// roomMin is how many bytes a new Raft member must be able to write. A tiny file often fits on a
// disk that is too full for Raft.
const roomMin = 1 << 20

// tryDisk reports whether the disk has room for a Raft server.
func (a *Agent) tryDisk() error {
	if err := a.cfg.Store.Save(progressKey, make([]byte, roomMin)); err != nil {
		return err
	}
	return a.cfg.Store.Save(progressKey, nil)
}
