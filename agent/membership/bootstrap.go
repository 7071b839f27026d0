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
)

var (
	// ErrRecord: a file in the data directory cannot be used. Trying again does not
	// help; a person must look at it.
	ErrRecord = errors.New("the data directory cannot be used")
	// ErrLater is a special case of ErrRecord. The directory is not damaged, but a
	// later version of this program wrote it.
	ErrLater = fmt.Errorf("%w: a later version of this program wrote it; start that one again", ErrRecord)
	// ErrStore is wrapped by the error of a save that failed. Nobody knows what is on
	// disk now, so this Bootstrap gives no answers and makes no decisions any more.
	// Stop the agent and start it again.
	ErrStore = errors.New("bootstrap record cannot be saved")
	// ErrNotPromised: Forget was called with a list that this agent is not promised to.
	ErrNotPromised = errors.New("this agent has made no promise to that list")
	// ErrBelongs: Forget was called, but this agent belongs to a cluster already.
	ErrBelongs = errors.New("already belongs to a cluster")
	// ErrFounderLives: Forget was called, but this agent is the founder itself, or it
	// heard from the founder a moment ago.
	ErrFounderLives = errors.New("the founder is still running")
	// ErrNotFounder: Founded was called on an agent that is not the founder.
	ErrNotFounder = errors.New("not the founder")
)

// Kind says what the agent must do after Run.
type Kind int

// After a restart, Run returns the same Kind as before. There is one exception: Found
// becomes Start as soon as Founded was called.
const (
	// Found: bootstrap Raft with exactly Decision.Members, then call Founded. If Raft
	// has state already, only call Founded.
	Found Kind = iota + 1
	// Start: start Raft for this cluster id only, with the state in its directory. At
	// the first start there is none.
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
	// Members are the members of Raft, for Found and Start, as they were when this agent
	// became one of them. Members is empty if the agent starts for a list that the operator
	// made it forget.
	Members []Member
	// Added: the agent was not on the first list, or was removed and came back. So the
	// leader of a cluster that existed already has made it a member.
	Added bool
}

// Bootstrap runs one agent's side of the protocol that starts a new cluster. See the package comment.
type Bootstrap struct {
	cfg Config
	log *slog.Logger
	// wake wakes Run or Watch after the record has changed. One waiting signal is
	// enough, so it has room for one.
	wake chan struct{}

	// writing is held while the record is changed, until the change is saved. A
	// goroutine that needs both locks must take writing before mu.
	writing writing

	// mu guards the following fields. It is never held during a save. To change rec and
	// err, writing must be held as well.
	mu sync.Mutex
	// rec is the record as it is on disk.
	rec record
	// err is set when a save fails, and then never changes again.
	err error
	// rival is a founder with a lower name, which this agent has heard of since it made
	// its own list.
	rival string
	// founderSeen is when this agent last heard from the founder that it is promised
	// to.
	founderSeen time.Time
	// began is when Run was called.
	began time.Time
	// note is what Status reports.
	note note

	// Only the goroutine that runs Run or Watch uses the following fields.

	// candidatesKey identifies the candidates in the view. candidatesSince is when they
	// last changed.
	candidatesKey   string
	candidatesSince time.Time
	// notBefore is the earliest time at which this agent may make a list again.
	notBefore time.Time
	// leftOut maps the id of a server to the time until which it is left out of new
	// lists.
	leftOut map[string]time.Time
	// attempt belongs to the open list of this agent.
	attempt attempt
	// logged is the last log line about what this agent waits for, and loggedAt is when it
	// was logged.
	logged   string
	loggedAt time.Time
	// warnedAt maps each warning to the time when it was last logged.
	warnedAt map[string]time.Time
}

// New reads the record from disk. It makes no decision yet. It returns an error if the
// Config is invalid, if the store fails, or if the record cannot be used (ErrRecord).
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
		warnedAt: make(map[string]time.Time),
	}, nil
}

// Run takes part in the first start and returns when there is a decision. If there was
// one before, it returns at once. It returns the error of ctx, or ErrStore; after
// ErrStore the agent must stop.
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

// step does the next thing that the record requires. It returns how long Run should
// wait if nothing else happens.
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

// update changes the record and saves it. change gets a copy of the record. It returns
// false if the change is no longer possible, and then nothing is saved. No other
// goroutine sees the change before it is on disk.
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
	select {
	case b.wake <- struct{}{}:
	default:
	}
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
		// The random delay only saves time, so a failure is no reason to stop.
		return most / 2
	}
	return time.Duration(binary.BigEndian.Uint64(r[:]) % uint64(max(most, 1)))
}

// mayWarn reports whether the warning with this name should be logged now. It then returns
// false until warnInterval is over.
func (b *Bootstrap) mayWarn(name string) bool {
	if last, ok := b.warnedAt[name]; ok && time.Since(last) < warnInterval {
		return false
	}
	b.warnedAt[name] = time.Now()
	return true
}

// Forget ends this agent's promise to a list. The operator uses it when the founder of
// the list will never return with its data.
//
// The founder may return all the same, and it may have completed the list. If this
// agent is still free then, it joins that cluster.
//
// Forget returns ErrNotPromised, ErrBelongs or ErrFounderLives, and has then changed
// nothing, or ErrStore.
func (b *Bootstrap) Forget(clusterID string) error {
	b.writing.lock()
	defer b.writing.unlock()
	switch {
	case b.rec.Cluster != "":
		return fmt.Errorf("forget %s: %w (%s)", clusterID, ErrBelongs, b.rec.Cluster)
	case !b.rec.promisedTo(clusterID):
		return fmt.Errorf("forget %s: %w", clusterID, ErrNotPromised)
	case b.rec.Own != nil:
		return fmt.Errorf("forget %s: %w: it is this agent", clusterID, ErrFounderLives)
	}
	if seen := b.Status().FounderHeard; !seen.IsZero() && time.Since(seen) < warnInterval {
		return fmt.Errorf("forget %s: %w: heard from at %s", clusterID, ErrFounderLives, seen)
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

// joinCluster records that this agent belongs to a cluster that is known to exist. If the
// agent is promised to a list, only the cluster of that list is possible. If it is
// free, any cluster is.
func (b *Bootstrap) joinCluster(clusterID string) bool {
	done, _ := b.update(func(r *record) bool { return join(r, clusterID) })
	return done
}

func join(r *record, clusterID string) bool {
	if r.Cluster != "" || r.Own != nil || r.Promise != nil && !r.promisedTo(clusterID) {
		return false
	}
	r.Listed = r.mayStart(clusterID)
	r.Cluster = clusterID
	return true
}

// Founded must be called on the founder as soon as its Raft has stored the list on
// disk. From then on Run returns Start, Watch tells the other agents to start, and the
// cluster id may be published. It is safe to call Founded again. It returns
// ErrNotFounder or ErrStore.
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

// ClusterID returns the id that the agent publishes by gossip: that of the cluster it
// belongs to, or "" if there is none. The cluster of a founder exists only after
// Founded was called.
func (b *Bootstrap) ClusterID() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.rec.published()
}

// belongs reports whether this agent can never again become a founder or make a
// promise, because it belongs to a cluster.
func (r *record) belongs() bool {
	return r.Cluster != ""
}
