package roles

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/raftlock/raftlock/agent/leader"
	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/telemetry/key"
)

const (
	// lookEvery is the time between two looks at the members. Each look makes at most one
	// change.
	lookEvery = time.Second
	// lookSoon is the time until the next look after a change. Some changes belong together:
	// while a dead voter and the one that takes its place are both in the configuration, the
	// cluster bears fewer failures.
	lookSoon = 100 * time.Millisecond
	// settleTime is how long a new leader makes no change, and decides nothing. Its followers
	// need a moment to answer it, and the agents to make their links.
	settleTime = 3 * time.Second
	// pauseMin: if two looks are further apart than this, this process was paused between them.
	pauseMin = 10 * time.Second
	// stepTimeout is the most time that one change may take.
	stepTimeout = 5 * time.Second
	// slowFor is how long other agents are preferred to one that was removed as a standby.
	slowFor = time.Hour
	// succeededAfter is how long a member must be silent, and another agent must have its name,
	// before that proves that the member never returns. The member may only be restarted.
	succeededAfter = 2 * time.Minute
	// retryAfter is the time after a change that failed until the next one.
	retryAfter = 5 * time.Second
)

// KeeperConfig is what NewKeeper needs. All fields are required.
type KeeperConfig struct {
	// Self is the Raft server that leads: this one.
	Self       consensus.ServerID
	Leadership *consensus.Leadership
	// Leader has the links from the agents.
	Leader *leader.Leader
	// ReplaceAfter is how long a voter must be away before another one takes its place; 0:
	// it is never replaced for that reason.
	ReplaceAfter time.Duration
	// ReplaceSooner: ReplaceAfter is only the default. See Situation.
	ReplaceSooner bool
	// FirstVoters is with how many voters the cluster began, as far as this agent knows, or 0.
	FirstVoters int
	// Clock reads the host's CLOCK_BOOTTIME.
	Clock func() time.Duration
	// NameOf returns the name of the agent that has a Raft server, or "" if it is not known.
	NameOf func(consensus.ServerID) string
	// Alone returns for how long the agent with this server has been the only one with its
	// name. It returns 0 if two hosts have the name.
	Alone func(name, server string) time.Duration
	Log   *slog.Logger
}

// Keeper makes the changes on which Next decides, one at a time. It works for one
// leadership, and nothing that it knows outlives that leadership, apart from what is in the
// log and in Raft's configuration.
type Keeper struct {
	cfg  KeeperConfig
	wake chan struct{} // capacity 1: there is an order
	// answers reports whether a member answers this leader now. The last look may be a second
	// old.
	answers func(consensus.ServerID) bool

	// Only Run uses these.
	since     time.Duration // the beginning of this leadership, or the end of the last pause
	looked    time.Duration // when Run last looked
	notBefore time.Duration // no change is made before this time
	// members is what was announced last. unsure: a change failed, and may still happen or be
	// taken back.
	members    map[string]bool
	unsure     bool
	voters     int           // how many voters there are to be, if the state does not say it
	oldUntil   time.Duration // when a member was last seen that knows no newer cluster version
	handedOver bool          // it has tried to hand leadership over
	deferring  bool          // newer commands wait for the version of a new cluster; see Begin
	names      map[consensus.ServerID]known
	// behind says since when a member is in contact without catching up.
	behind map[string]time.Duration
	slow   map[string]slowServer
	// starting has the agents that wait to become ready, by incarnation, each with the index of the
	// entry that the voters must confirm. awaited says since when a voter has not done that.
	starting map[uint64]uint64
	awaited  map[string]time.Duration

	mu     sync.Mutex // guards the rest
	lost   map[consensus.ServerID]bool
	finish bool // an administrator wants the newest cluster version
	last   survey
	failed string // why the last change failed; empty: it did not
}

// known is what an agent once said of itself. It is kept for the time when the agent is gone.
type known struct{ name, zone string }

// slowServer is a standby that was removed although its agent ran. Until the
// given time, other agents are tried first.
type slowServer struct{ behind, until time.Duration }

// NewKeeper makes the keeper of one leadership. It starts nothing.
func NewKeeper(cfg KeeperConfig) *Keeper {
	now := cfg.Clock()
	answers := func(id consensus.ServerID) bool {
		return id == cfg.Self || cfg.Leadership.Contact(id).Silence == 0
	}
	return &Keeper{
		cfg: cfg, answers: answers, wake: make(chan struct{}, 1), since: now, looked: now, notBefore: now + settleTime, oldUntil: now,
		names: make(map[consensus.ServerID]known), lost: make(map[consensus.ServerID]bool),
		behind: make(map[string]time.Duration), slow: make(map[string]slowServer),
	}
}

// Run looks at the members again and again, until ctx ends.
func (k *Keeper) Run(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		case <-k.wake:
		}
		next := lookEvery
		if k.look(ctx) || k.deferring {
			next = lookSoon
		}
		k.looked = k.cfg.Clock()
		timer.Reset(next)
	}
}

// look looks at the members once, tells the agents which of them are members and which are
// ready, and makes at most one change. It reports whether the next look should follow soon.
func (k *Keeper) look(ctx context.Context) (soon bool) {
	node := k.cfg.Leadership.Node()
	servers, err := node.Servers()
	if err != nil {
		return false // the node is closing
	}
	now := k.readClock()
	s := k.survey(servers, now)
	k.members = k.membersToAnnounce(servers)
	k.cfg.Leader.Announce(k.members, s.mark)
	awaits := k.awaits(s)
	k.cfg.Leader.AnnounceReady(awaits)
	if k.deferring {
		k.raiseEarly(ctx, s, now)
		soon = !k.deferring // s may be out of date
	} else {
		soon = now >= k.notBefore && k.act(ctx, servers, s)
	}
	return k.writeEntry(ctx, awaits) || soon
}

// readClock reads the clock. If this process was paused, the leadership begins anew for the
// keeper: the servers could not answer meanwhile.
func (k *Keeper) readClock() time.Duration {
	now := k.cfg.Clock()
	if now-k.looked > pauseMin {
		k.since, k.notBefore = now, now+settleTime
	}
	return now
}

// membersToAnnounce returns the server ids that the agents are told. An agent that is no
// member stops its Raft server. So a server stays in this list until its removal is committed:
// before that, the next leader may still need its vote.
func (k *Keeper) membersToAnnounce(servers []consensus.Server) map[string]bool {
	members := make(map[string]bool, len(servers))
	if k.unsure {
		maps.Copy(members, k.members)
	}
	for _, m := range servers {
		members[string(m.ID)] = true
	}
	return members
}

// act makes the next change, if there is one: of the cluster's version, or of the members.
func (k *Keeper) act(ctx context.Context, servers []consensus.Server, s survey) (changed bool) {
	leading := ctx
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	err := k.raise(ctx, s)
	if k.unsure && err == nil {
		_, err = k.cfg.Leadership.Configuration(ctx) // writes the list again, after the change
		k.unsure = err != nil
	}
	step, found := Next(s.Situation)
	if found && err == nil {
		k.forgetEntries()
		err = k.carryOut(ctx, servers, step)
		k.unsure = err != nil
	}
	failed := ""
	if err != nil && leading.Err() == nil {
		k.cfg.Log.Warn("the members could not be changed", key.Error, err)
		k.notBefore = k.cfg.Clock() + retryAfter
		failed = "the last change failed: " + err.Error()
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.failed = failed
	return found && err == nil
}

// carryOut makes one change of the members. If the members have changed since it was decided,
// it does nothing, and the next look decides again.
func (k *Keeper) carryOut(ctx context.Context, servers []consensus.Server, step Step) error {
	log := k.cfg.Log.With("change", step.Kind.String(), key.Agent, step.Server.Name, key.Node, step.Server.ID, key.Reason, step.Why)
	id := consensus.ServerID(step.Server.ID)
	if step.Kind == HandOver {
		k.handedOver = true // a second attempt could stop this server for good (hashicorp/raft#696)
		log.Info("members change")
		return k.cfg.Leadership.Node().Transfer(ctx, id, step.Server.Configured)
	}
	c, err := k.cfg.Leadership.Configuration(ctx)
	if err != nil || !slices.Equal(c.Servers, servers) {
		return err
	}
	log.Info("members change")
	switch step.Kind {
	case Add, Move:
		return c.AddNonvoter(ctx, id, step.Server.Address) // a voter that moves keeps its vote
	case Promote:
		return c.AddVoter(ctx, id, step.Server.Configured)
	default:
		if v := step.Server; v.Role == Standby && v.Running && !v.hasToGo() {
			k.slow[step.Server.ID] = slowServer{max(step.Server.Behind, slow), k.cfg.Clock() + slowFor}
		}
		return c.Remove(ctx, id)
	}
}
