package membership

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"time"

	"github.com/raftlock/raftlock/internal/finding"
	"github.com/raftlock/raftlock/internal/sleep"
	"github.com/raftlock/raftlock/internal/throttle"
)

var (
	// ErrRecord means that a file in the data directory is unusable. A retry does not help; an operator
	// must step in.
	ErrRecord = errors.New("the data directory cannot be used")
	// ErrLater means that the directory is not damaged, but too new for this program.
	ErrLater = errors.New("this release cannot read the data directory: a later version of this program wrote it; install the newer release, and keep the data")
	// ErrStore is wrapped by the error of a failed save. The state on disk is then unknown, so
	// Bootstrap stops answering and deciding. Restart the agent.
	ErrStore = errors.New("bootstrap record cannot be saved")
	// ErrNotPromised is returned by Forget if this agent has not agreed to that bootstrap attempt.
	ErrNotPromised = errors.New("this agent has not agreed to a bootstrap attempt with that id")
	// ErrBelongs: Forget was called, but this agent belongs to a cluster already.
	ErrBelongs = errors.New("already belongs to a cluster")
	// ErrFounderLives is returned by Forget if the founder (the bootstrapping agent) is this agent, or
	// was heard from recently.
	ErrFounderLives = errors.New("the founder is still running")
	// ErrNotFounder is returned by Founded on an agent that did not bootstrap the cluster.
	ErrNotFounder = errors.New("this agent did not bootstrap the cluster")
)

// Kind says what the agent must do after Run.
type Kind int

// After a restart, Run returns the same Kind as before. There is one exception: Found
// becomes Start as soon as Founded was called.
const (
	// Found: bootstrap Raft with exactly Decision.Members, then call Founded. If Raft
	// has state already, only call Founded.
	Found Kind = iota + 1
	// Start: start Raft for this cluster id only, with the stored Raft state (empty at the first
	// start).
	Start
	// Follow: the agent belongs to the cluster, but it is no member of Raft. It forwards
	// requests until the leader makes it a standby.
	Follow
)

func (k Kind) String() string {
	switch k {
	case Found:
		return "found"
	case Start:
		return "start"
	case Follow:
		return "follow"
	}
	return fmt.Sprintf("Kind(%d)", int(k))
}

// Decision is the result of Bootstrap.Run.
type Decision struct {
	Kind      Kind
	ClusterID string
	// Members is Raft's configuration at the time when this agent joined it, for Found and Start. It is
	// empty if the operator had canceled this agent's part in the bootstrap (Forget).
	Members []Member
	// Added is true if the leader of an existing cluster made this agent a Raft member: the agent was
	// not one of the first voters, or was removed and added again.
	Added bool
}

// Bootstrap runs one agent's side of the protocol that starts a new cluster. See the package comment.
type Bootstrap struct {
	cfg Config
	log *slog.Logger
	// wake wakes Run or Watch after the record has changed. Its capacity is 1, so signals coalesce.
	wake chan struct{}

	// writing is held from changing the record until it is saved. Lock order: writing before mu.
	writing writing

	// mu guards the following fields. It is never held during a save. To change rec and
	// err, writing must be held as well.
	mu sync.Mutex
	// rec is the record as it is on disk.
	rec record
	// err is set when a save fails, and then never changes again.
	err error
	// rival is an agent with a lower name that is also trying to bootstrap a cluster. It is reset for
	// each new attempt of this agent.
	rival string
	// founderSeen is when this agent last heard from the agent whose bootstrap it has agreed to.
	founderSeen time.Time
	// began is when Run was called.
	began time.Time
	// doing and clusters are what Status reports.
	doing    *finding.Finding
	clusters []string
	// order is the administrator's order to found a cluster, or nil if no call of Init is running.
	order *order

	// Only the goroutine that runs Run or Watch uses the following fields.

	// candidatesKey identifies the candidates in the view. candidatesSince is when they
	// last changed.
	candidatesKey   string
	candidatesSince time.Time
	// notBefore is the earliest time for this agent's next bootstrap attempt.
	notBefore time.Time
	// listVersion is the cluster version that the next bootstrap attempt proposes.
	listVersion uint32
	// unanswered is true if a join target was untried or silent at the last step.
	unanswered bool
	// leftOut holds, by server id, until when a server is excluded from new bootstrap attempts.
	leftOut map[string]time.Time
	// attempt has the timers of this agent's current bootstrap attempt.
	attempt attempt
	// logged is the last log line about what this agent waits for, and loggedAt is when it
	// was logged.
	logged   string
	loggedAt time.Time
	warnings throttle.Lines
}

// New reads the record from disk. It makes no decision yet. It returns an error if the
// Config is invalid, if the store fails, or if the record cannot be used (ErrRecord, ErrLater).
func New(cfg Config) (*Bootstrap, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("bootstrap configuration: %w", err)
	}
	data, err := cfg.Store.Load(recordKey)
	if err != nil {
		return nil, fmt.Errorf("load bootstrap record: %w", err)
	}
	rec, err := decodeRecord(data, cfg.ServerID)
	if err != nil {
		return nil, err
	}
	return &Bootstrap{
		cfg:      cfg,
		log:      cfg.Log.With("component", "bootstrap"),
		wake:     make(chan struct{}, 1),
		writing:  make(writing, 1),
		rec:      rec,
		leftOut:  make(map[string]time.Time),
		warnings: throttle.Lines{Interval: warnInterval},

		listVersion: cfg.Version,
	}, nil
}

// Run takes part in bootstrap until this agent belongs to a cluster, and returns at once if it
// already does. The error is that of ctx, or ErrStore, after which the agent must stop.
func (b *Bootstrap) Run(ctx context.Context) (Decision, error) {
	b.mu.Lock()
	b.began = time.Now()
	b.mu.Unlock()
	for {
		if err := ctx.Err(); err != nil {
			return Decision{}, err
		}
		changed := b.cfg.View.Changed()
		rec, err := b.current()
		if err != nil {
			return Decision{}, err
		}
		if d, ok := decision(rec); ok {
			b.log.Debug("the cluster is chosen", "decision", d.Kind, "cluster", d.ClusterID)
			return d, nil
		}
		v := b.trackView()
		b.reportClusters(v, rec.Cluster)
		wait := b.step(ctx, rec, v)
		if wait > 0 && ctx.Err() == nil {
			b.logWaiting(v)
		}
		b.pause(ctx, wait, changed)
	}
}

// step performs the next bootstrap step, and returns how long Run should wait if nothing changes.
func (b *Bootstrap) step(ctx context.Context, rec record, v snapshot) time.Duration {
	switch {
	case rec.openList() != nil:
		return b.askForPromises(ctx, rec.openList(), v)
	case rec.Promise != nil:
		return b.awaitFounder(ctx, rec.Promise, v)
	default:
		return b.findCluster(ctx, v)
	}
}

func decision(rec record) (Decision, bool) {
	if rec.Cluster == "" {
		return Decision{}, false
	}
	d := Decision{Kind: Follow, ClusterID: rec.Cluster}
	if !rec.Listed {
		return d, true
	}
	d.Kind = Start
	if rec.founder() && !rec.Founded {
		d.Kind = Found
	}
	d.Added = len(rec.Members) > 0 || !rec.mayStart(rec.Cluster)
	members := rec.Members
	if !d.Added && rec.Promise != nil {
		members = rec.Promise.Members
	}
	for _, p := range members {
		d.Members = append(d.Members, Member{Name: p.Name, Address: p.Address, ServerID: p.ServerID, ClusterID: rec.Cluster})
	}
	return d, true
}

// current returns the record as it is on disk.
func (b *Bootstrap) current() (record, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.rec, b.err
}

// update calls change on a copy of the record and saves the copy, unless change returns false.
// Other goroutines see the change only after it is on disk.
func (b *Bootstrap) update(change func(*record) bool) (bool, error) {
	b.writing.lock()
	defer b.writing.unlock()
	return b.updateLocked(change)
}

// updateLocked is update for a caller that holds writing already.
func (b *Bootstrap) updateLocked(change func(*record) bool) (bool, error) {
	if b.err != nil {
		return false, b.err
	}
	next := b.rec
	if !change(&next) {
		return false, nil
	}
	err := b.save(next)
	if err != nil {
		err = fmt.Errorf("%w: %w", ErrStore, err)
		b.log.Error("cannot save the bootstrap record: stopping", "error", err)
	}
	b.publish(next, err)
	return err == nil, err
}

// publish makes the saved record visible to all goroutines, or the error if it could
// not be saved.
func (b *Bootstrap) publish(next record, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.err = err; err == nil {
		b.rec = next
	}
	b.wakeUp()
}

func (b *Bootstrap) save(rec record) error {
	data, err := json.Marshal(rec)
	if err != nil {
		return err
	}
	return b.cfg.Store.Save(recordKey, data)
}

// wakeUp makes Run or Watch look at the record again.
func (b *Bootstrap) wakeUp() {
	sleep.Wake(b.wake)
}

// pause waits until ctx ends, the time is over, the view has changed or the record has
// changed.
func (b *Bootstrap) pause(ctx context.Context, wait time.Duration, changed <-chan struct{}) {
	select {
	case <-ctx.Done():
	case <-time.After(max(wait, 0)):
	case <-changed:
	case <-b.wake:
	}
}

// jitter returns a random duration between zero and most.
func (b *Bootstrap) jitter(most time.Duration) time.Duration {
	var r [8]byte
	if _, err := io.ReadFull(b.cfg.Rand, r[:]); err != nil {
		// Jitter is only an optimization, so ignore the error.
		return most / 2
	}
	return time.Duration(binary.BigEndian.Uint64(r[:]) % uint64(max(most, 1)))
}

// Forget cancels this agent's agreement to a bootstrap attempt. The operator uses it when the
// founder (the bootstrapping agent) will never return with its data.
//
// If the founder returns after all and has completed the bootstrap, this agent still joins that
// cluster, unless it has agreed to or joined another one.
//
// Forget returns ErrStore if the save fails. ErrNotPromised, ErrBelongs and ErrFounderLives mean
// that nothing was changed.
func (b *Bootstrap) Forget(clusterID string) error {
	b.writing.lock()
	defer b.writing.unlock()
	switch {
	case b.rec.Cluster != "":
		return fmt.Errorf("forget %s: %w (%s)", clusterID, ErrBelongs, b.rec.Cluster)
	case !b.rec.promisedTo(clusterID):
		return fmt.Errorf("forget %s: %w", clusterID, ErrNotPromised)
	case b.rec.Own != nil:
		return fmt.Errorf("forget %s: %w: this agent is the founder", clusterID, ErrFounderLives)
	}
	if seen := b.Status().FounderHeard; !seen.IsZero() && time.Since(seen) < warnInterval {
		return fmt.Errorf("forget %s: %w: it was last heard from at %s", clusterID, ErrFounderLives, seen)
	}
	_, err := b.updateLocked(func(r *record) bool {
		r.Promise = nil
		r.Forgotten = append(r.Forgotten[:len(r.Forgotten):len(r.Forgotten)], clusterID)
		r.Forgotten = r.Forgotten[max(0, len(r.Forgotten)-forgottenMax):]
		return true
	})
	if err == nil {
		b.log.Warn("bootstrap: an administrator canceled the promise to the founder", "list", clusterID)
	}
	return err
}

// joinCluster records that this agent belongs to an existing cluster. An agent that has agreed to a
// bootstrap attempt can join only that attempt's cluster.
func (b *Bootstrap) joinCluster(clusterID string) bool {
	done, _ := b.update(func(r *record) bool { return join(r, clusterID) })
	return done
}

func join(r *record, clusterID string) bool {
	if r.Cluster != "" || r.Own != nil || r.Promise != nil && !r.promisedTo(clusterID) {
		return false
	}
	if r.Listed = r.mayStart(clusterID); !r.Listed {
		r.promise(nil) // resets the directory's version, which a canceled promise may have raised
	}
	r.Cluster = clusterID
	return true
}

// Founded must be called on the bootstrapping agent once Raft has stored the first voters on disk.
// From then on Run returns Start, Watch tells the other agents to start, and the cluster id may be
// published. Founded is idempotent. Its errors are ErrNotFounder and ErrStore.
func (b *Bootstrap) Founded() error {
	b.writing.lock()
	defer b.writing.unlock()
	if b.rec.Cluster == "" || !b.rec.founder() {
		return ErrNotFounder
	}
	_, err := b.updateLocked(func(r *record) bool {
		due := !r.Founded
		r.Founded = true
		return due
	})
	return err
}

// FirstVoters returns the cluster's initial number of voters. If this agent was not one of them,
// it returns the target number at the time when the leader made it a member, or 0.
func (b *Bootstrap) FirstVoters() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.rec.Cluster == "" || !b.rec.promisedTo(b.rec.Cluster) {
		return b.rec.Voters
	}
	return len(b.rec.Promise.Members)
}

// FoundingVersion returns the cluster version for which all first voters have marked their data directories, or 0 if
// this agent is not one of them.
func (b *Bootstrap) FoundingVersion() uint32 {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.rec.promisedTo(b.rec.Cluster) {
		return 0
	}
	return b.rec.Promise.Version
}

// ClusterID returns this agent's cluster id for gossip, or "" if there is none. On the
// bootstrapping agent, it is "" until Founded is called.
func (b *Bootstrap) ClusterID() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.rec.published()
}

// belongs reports whether this agent belongs to a cluster. If so, it never takes part in a
// bootstrap again.
func (r *record) belongs() bool {
	return r.Cluster != ""
}
