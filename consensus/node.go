package consensus

import (
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftlock/raftlock/consensus/hraft"
	"github.com/raftlock/raftlock/internal/storage"
	"github.com/raftlock/raftlock/internal/telemetry/key"
)

// closeTimeout is the longest time that Close waits.
const closeTimeout = 15 * time.Second

var (
	// ErrClosed means that the node is closed. Nothing was done.
	ErrClosed = errors.New("consensus is closed")
	// ErrCloseTimeout means that Close stopped waiting after closeTimeout. Goroutines may still
	// run, and may still write to the stores.
	ErrCloseTimeout = errors.New("the Raft server did not stop within " + closeTimeout.String())
	// ErrStalled is passed to Fatal if a round took longer than ApplyTimeout and no other
	// voter exists that could lead.
	ErrStalled = errors.New("the only voter cannot commit in time: check its disk")
	// ErrWrongCluster is passed to Fatal if the log belongs to another cluster.
	ErrWrongCluster = errors.New("log belongs to another cluster")
)

// Node is one replica. All methods are safe for concurrent use.
type Node struct {
	cfg     Config
	log     *slog.Logger
	machine *machine
	raft    *hraft.Raft
	started atomic.Bool // true once the field raft is set; code that raft may call while it starts must check this

	contacts     contacts
	peers        peers
	ballots      ballots
	verification verification
	leaps        leaps
	staleVoters  staleVoters
	// leaderDied is the last term in which this node started an early election to replace a dead or
	// silent leader.
	leaderDied atomic.Uint64
	foundEnded atomic.Pointer[finding] // the last time that LeaderLost found a leader gone

	fatalOnce sync.Once
	stopping  atomic.Bool                // Fatal was called, and not for hraft.ErrTransferStuck
	givenUp   atomic.Uint64              // the last term that this node gave up as the leader
	yields    atomic.Bool                // this node has just given up leading, so it does not become a candidate
	current   atomic.Pointer[Leadership] // nil unless this node leads and has applied its Establish
	timed     timedEntries

	notify    chan bool     // raft's notifications; drain reads them
	changed   chan struct{} // signals that something about leadership changed
	probes    chan struct{} // liveness checks of the proposer's loop; see Probe
	closing   chan struct{}
	raftEnded chan struct{} // closed when raft has ended
	leadEnded chan struct{} // closed when lead has ended

	closeOnce sync.Once
	closeErr  error

	mu     sync.Mutex // guards closed; once that is true, no task is added
	closed bool
	tasks  sync.WaitGroup
}

// Open starts a replica on the stores and continues from their content. If they are
// empty, the replica waits until it is bootstrapped or until a leader adds it. The error
// names everything that is wrong with the configuration, or the store that cannot be read
// or written. If Open fails after the configuration was accepted, it closes the
// transport.
func Open(cfg Config) (*Node, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("consensus configuration: %w", err)
	}
	n := &Node{
		cfg:       cfg,
		log:       cfg.Log.With(key.Component, "consensus"),
		timed:     timedEntries{all: make(map[*byte]*entryTimes)},
		peers:     peers{known: make(map[ServerID]*peer)},
		ballots:   ballots{timeout: cfg.ElectionTimeout, late: make(map[ServerID]lateAnswer)},
		notify:    make(chan bool, 1),
		changed:   make(chan struct{}, 1),
		probes:    make(chan struct{}),
		closing:   make(chan struct{}),
		raftEnded: make(chan struct{}),
		leadEnded: make(chan struct{}),
	}
	n.machine = newMachine(cfg, &n.timed)
	drained := make(chan struct{})
	go func() {
		defer close(drained)
		n.drain()
	}()
	if err := n.start(); err != nil {
		close(n.raftEnded)
		<-drained
		return nil, fmt.Errorf("start raft: %w", err)
	}
	n.verification.verified.Store(!cfg.Added && !n.HasState()) // a new cluster's first members have no entries to lose
	n.started.Store(true)
	n.spawn(n.noteApplied)
	n.spawn(n.replaceSilent)
	n.spawn(n.finishOwnRemoval)
	n.spawn(n.postponeElections)
	n.spawn(n.watchPeers)
	go func() {
		defer close(n.leadEnded)
		n.lead()
	}()
	return n, nil
}

// start repairs the stores and starts raft.
func (n *Node) start() (err error) {
	cfg := n.cfg.Config
	if t, ok := cfg.Transport.(farTransport); ok {
		t.SetSender(hraft.Sender{TripTo: n.tripTo, Deposed: func(term uint64) bool { return n.started.Load() && !n.leads(term) }})
	}
	trans := transport{cfg.Transport.(preVoting), n}
	cfg.Transport = trans
	defer func() {
		if err != nil {
			_ = trans.Close()
			err = errors.Join(n.machine.refused, err)
		}
	}()
	if err := hraft.RepairStores(cfg); err != nil {
		return err
	}
	if err := n.renewTermOfOnlyVoter(); err != nil {
		return fmt.Errorf("renew the Raft term of the only voter: %w", storage.Mark(err))
	}
	n.raft, err = hraft.Start(cfg, n.machine, hraft.Hooks{
		Log: n.log, Notify: n.notify, Fatal: n.fatal, Go: n.spawn, Closing: n.closing,
		RefuseCut: n.refuseCut, Stored: n.timed.stored, Far: n.leadsFar, RoundTrip: n.farthest,
	})
	if t, ok := n.cfg.Transport.(busyTransport); ok && err == nil {
		t.SetBusyAnswer(n.raft.AnswerBusy)
	}
	return err
}

// drain reads raft's leadership notifications, because raft's main loop blocks while they are
// unread. It only wakes lead, which reads raft's state and term itself, and so also notices a
// leadership that was lost and regained.
func (n *Node) drain() {
	for {
		select {
		case <-n.notify:
			select {
			case n.changed <- struct{}{}:
			default:
			}
		case <-n.raftEnded:
			return
		}
	}
}

// Close ends this node's leadership, if it has one, and then the replica. It does not
// hand the leadership over: a caller that wants that must call Transfer first. Close
// waits for at most closeTimeout. It is safe to repeat.
func (n *Node) Close() error {
	n.closeOnce.Do(func() { n.closeErr = n.close() })
	return n.closeErr
}

func (n *Node) close() error {
	n.mu.Lock()
	n.closed = true
	n.mu.Unlock()
	close(n.closing)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		// Wait for lead before shutting raft down, so that the entries in flight have a moment to
		// commit.
		<-n.leadEnded
		_ = n.raft.Shutdown().Error()
		close(n.raftEnded)
		n.tasks.Wait()
	}()
	select {
	case <-ended:
		return nil
	case <-time.After(closeTimeout):
		return ErrCloseTimeout
	}
}

// spawn runs f on a goroutine that Close waits for. It returns false, and does not run f,
// if the node is closed.
func (n *Node) spawn(f func()) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.closed {
		return false
	}
	n.tasks.Go(f)
	return true
}

func (n *Node) fatal(err error) {
	if !errors.Is(err, hraft.ErrTransferStuck) { // the disk works then, so this node can close at once
		n.stopping.Store(true)
	}
	n.fatalOnce.Do(func() {
		n.log.Error("consensus must stop", "error", err)
		n.cfg.Fatal(err)
	})
}

// pause waits. It returns false if the node closes meanwhile.
func (n *Node) pause(d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-n.closing:
		return false
	}
}
