package sim

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
)

// fault is one way to break something.
type fault struct {
	name string
	// often is the fault's weight: a fault with 2 is drawn twice as often as one with 1.
	often int
	// spares is true if the fault harms only its target. The checkers then still require
	// that everybody else notices nothing.
	spares bool
	hit    func(*strike)
}

// faults are the faults from which a schedule draws.
var faults = []fault{
	// Crashes of agents and hosts.
	{"crash leader", 2, false, func(x *strike) { x.crash(x.leader()) }},
	{"crash voter", 1, false, func(x *strike) { x.crash(x.voter()) }},
	{"crash forwarder", 1, false, func(x *strike) { x.crash(x.forwarder()) }},
	{"crash two voters", 1, false, func(x *strike) { x.crash(x.leader()); x.crash(x.voter()) }},
	{"restart all", 1, false, func(x *strike) {
		for _, m := range x.s.c.all() {
			x.crash(m)
		}
	}},
	{"crash host", 1, false, func(x *strike) { // the agent, and all applications on the host
		m := x.member()
		x.killOn(m)
		x.crash(m)
	}},
	{"power off", 1, false, func(x *strike) {
		m := x.member()
		m.Host.PowerOff()
		x.killOn(m)
		x.back(m)
	}},
	{"snapshot-lag", 1, false, func(x *strike) { // the others cut the log meanwhile, so it needs a snapshot
		m := x.voter()
		m.Host.Crash()
		m.Host.RestartAfter(6 * time.Second)
	}},
	{"crash in a snapshot", 1, false, func(x *strike) { x.voter().Host.Disk.CrashInSnapshot() }},
	{"wipe forwarder", 1, false, func(x *strike) {
		m := x.forwarder()
		m.Host.Disk.Wipe()
		x.back(m)
	}},

	// The application may not have resumed its session, or joined it again, when it is
	// killed.
	{"restart agent, kill app", 1, false, func(x *strike) {
		m := x.member()
		m.Host.Restart()
		x.s.later(x.upTo(one(x.rng, []time.Duration{20 * time.Millisecond, 2 * time.Second})), func() {
			if apps := x.s.alive(m); len(apps) > 0 {
				one(x.rng, apps).Kill()
			}
		})
	}},

	// The network.
	{"partition", 1, false, func(x *strike) { x.partition(2) }},
	{"partition into groups", 1, false, func(x *strike) { x.partition(3 + x.rng.IntN(2)) }},
	{"isolate leader", 1, false, func(x *strike) { x.lasting(x.s.c.W.Net.Isolate(x.leader().Host)) }},
	{"isolate leader, hosts change sides", 2, false, (*strike).changeSides},
	{"isolate holder", 2, false, func(x *strike) {
		m, ttl := x.holder()
		if x.rng.IntN(2) == 0 { // about as long as the lease; otherwise longer
			x.length = ttl + ttl/16 - x.upTo(ttl/8)
		} else {
			x.length += ttl
		}
		x.lasting(x.s.c.W.Net.Isolate(m.Host))
	}},
	{"isolate holder, late answers", 2, false, func(x *strike) { // the last answers that it gets are old
		m, ttl := x.holder()
		late := x.upTo(ttl)
		x.s.c.W.Net.HoldTo(m.Host, x.s.c.W.Now()+late)
		x.length += ttl
		x.s.c.Checks.disturb(1)
		x.s.later(late+10*time.Millisecond, func() {
			x.lasting(x.s.c.W.Net.Isolate(m.Host))
			x.s.c.Checks.disturb(-1)
		})
	}},
	{"one-way cut", 1, false, func(x *strike) { x.lasting(x.s.c.W.Net.Cut(x.member().Host, x.member().Host)) }},
	{"cut paths to the leader", 3, false, (*strike).cutFromLeader},
	{"mute", 1, false, func(x *strike) { x.lasting(x.s.c.W.Net.Mute(x.member().Host)) }},
	{"deaf", 1, false, func(x *strike) { x.lasting(x.s.c.W.Net.Deafen(x.member().Host)) }},
	{"heartbeats only", 1, false, func(x *strike) { x.lasting(x.s.c.W.Net.HeartbeatsOnly(x.leader().Host)) }},
	{"forget connections", 2, false, func(x *strike) {
		x.s.c.W.Net.Forget(x.member().Host)
		x.s.aftermath(x.s.c.W.Net.BreakAfter)
	}},
	{"hold messages", 1, false, func(x *strike) {
		x.s.c.W.Net.HoldTo(x.member().Host, x.s.c.W.Now()+x.upTo(3*time.Second))
		x.lasting(func() {})
	}},
	{"loss", 1, false, func(x *strike) {
		net := x.s.c.W.Net
		net.SetLoss(0.05)
		x.lasting(func() {
			net.SetLoss(0)
			x.s.aftermath(net.BreakAfter) // a link that has lost a message hangs for up to this time
		})
	}},
	{"stragglers", 1, false, func(x *strike) {
		net := x.s.c.W.Net
		net.SetStragglers(0.1, time.Second)
		x.lasting(func() { net.SetStragglers(0, 0) })
	}},
	{"repeats", 1, false, func(x *strike) {
		const late = 4 * time.Second
		net := x.s.c.W.Net
		net.SetRepeats(0.3, late)
		x.lasting(func() {
			net.SetRepeats(0, 0)
			x.s.aftermath(late)
		})
	}},
	{"slow net", 1, false, func(x *strike) {
		x.s.c.W.Net.SetDelay(20*time.Millisecond, 120*time.Millisecond)
		x.lasting(x.s.c.usualDelay)
	}},

	// Paused hosts, and faults of disks and clocks.
	{"pause leader", 1, false, func(x *strike) { x.pause(x.leader()) }},
	{"pause leader for a moment", 2, false, func(x *strike) { // it remains the leader, but short leases end
		x.length = 300*time.Millisecond + x.upTo(900*time.Millisecond)
		x.pause(x.leader())
	}},
	{"pause host", 1, false, func(x *strike) { x.pause(x.member()) }},
	{"pause beyond leases", 1, false, func(x *strike) {
		x.length = scheduleTTLMax + x.upTo(4*time.Second)
		x.pause(x.member())
	}},
	{"stall disk", 1, false, func(x *strike) {
		x.member().Host.Disk.Stall(x.upTo(3 * time.Second))
		x.lasting(func() {})
	}},
	{"slow disk", 1, false, func(x *strike) {
		d := x.voter().Host.Disk
		d.Slow(20 + x.rng.IntN(100))
		x.lasting(func() { d.Slow(1); x.s.aftermath(d.slowFor()) })
	}},
	{"slow disk of the leader", 1, false, func(x *strike) {
		d := x.leader().Host.Disk
		d.SetDelay(x.upTo(time.Second))
		x.length *= 4 // often long enough for a hand-over
		x.lasting(func() { d.SetDelay(0); x.s.aftermath(d.slowFor()) })
	}},
	{"slow disks", 1, false, func(x *strike) {
		undo := x.s.slowDisks(x.upTo(800 * time.Millisecond))
		x.length *= 3 // often long enough for another fault, and an election
		x.lasting(undo)
	}},
	{"slow CPU", 1, false, func(x *strike) { x.starve(x.member()) }},
	{"slow CPU of the leader", 1, false, func(x *strike) {
		x.length *= 4
		x.starve(x.leader())
	}},
	{"overload", 1, false, (*strike).overload},
	{"failing disk", 1, false, func(x *strike) {
		d := x.member().Host.Disk
		d.FailWrites(0.05)
		x.lasting(func() { d.FailWrites(0) })
	}},
	{"full disk", 1, false, func(x *strike) {
		d := x.member().Host.Disk
		d.Full(true)
		x.lasting(func() { d.Full(false) })
	}},
	{"clock rate", 1, true, func(x *strike) { x.s.skew(x.member(), x.rng) }},

	// Applications.
	{"kill app", 2, true, func(x *strike) {
		if a := x.app(); a != nil {
			a.Kill()
		}
	}},
	{"kill all apps of a host", 1, true, func(x *strike) { x.killOn(x.member()) }},
	{"stop app", 2, true, (*strike).stopApp},
	{"break stream", 2, true, func(x *strike) {
		if a := x.app(); a != nil {
			a.Break()
		}
	}},
	{"break all streams", 1, true, func(x *strike) {
		if x.s.far() && x.s.c.cfg.QueueMax != 0 {
			// A tiny queue admits one or two resumes in each round trip, so the last can come after the shortest TTL.
			x.s.c.Checks.disturb(0)
		}
		for _, a := range x.s.alive(nil) {
			a.Break()
		}
	}},

	{"cut streams at", 3, true, func(x *strike) {
		kind := one(x.rng, streamAims)
		end := KillFromSent
		if strings.Contains(kind, "-down/") {
			end = KillTo
		}
		x.s.interrupt.Store(&aim{kind: kind, action: one(x.rng, []Action{Cut, Cut, end}), left: 1, again: 3, spares: true})
		x.on = append(x.on, kind)
	}},

	// Actions of operators, and faults of gossip.
	{"transfer", 1, false, func(x *strike) { x.transfer(x.leader()) }},
	{"transfer and step down", 1, false, func(x *strike) {
		m := x.leader()
		x.transfer(m)
		time.Sleep(x.upTo(20 * time.Millisecond))
		x.lasting(x.s.c.W.Net.Isolate(m.Host))
	}},
	{"unheard transfer", 2, false, func(x *strike) { // the old leader does not learn of the new one
		x.s.unheard.Store(true)
		x.transfer(x.leader())
		x.lasting(func() { x.s.unheard.Store(false) })
	}},
	{"remove voter", 1, false, (*strike).removeVoter},
	{"wipe voter", 1, false, func(x *strike) { x.wipe(x.voter()) }},
	{"hidden members", 1, true, func(x *strike) {
		viewer := x.member().Host
		for _, h := range x.hosts(2)[0] {
			x.s.c.Pool.Hide(viewer, h, true)
			x.s.later(5*time.Second, func() { x.s.c.Pool.Hide(viewer, h, false) })
		}
	}},
	{"new address", 1, false, func(x *strike) { // the others learn the new address only by gossip
		m := x.voter()
		m.Host.Crash()
		x.s.c.W.NewAddr(m.Host)
		x.back(m)
	}},
	{"revoke", 2, true, func(x *strike) { x.revoke(x.s.contestedLock(x.rng), false) }},
	{"revoke now", 1, true, func(x *strike) { x.revoke(x.s.contestedLock(x.rng), true) }},
	{"revoke what is kept", 2, true, func(x *strike) { x.revoke(keptLock, false) }},
	{"revoke, restart agent", 1, false, func(x *strike) { // the agent may never hear of the revocation
		m, _ := x.holder()
		x.revoke(keptLock, false)
		x.s.later(x.upTo(50*time.Millisecond), m.Host.Restart)
	}},

	// One message is lost, or its sender or receiver crashes at that moment.
	{"aim", 4, false, func(x *strike) {
		a := &aim{
			kind:   one(x.rng, aims),
			action: one(x.rng, []Action{Cut, Cut, RestartFrom, RestartFromSent, RestartTo}),
			left:   1 + x.rng.IntN(8),
		}
		x.on = append(x.on, fmt.Sprintf("%v %s", a.action, a.kind))
		x.s.aim.Store(a)
	}},
	// After a new link alone, a reconcile finds the lost answer. After a resume, the agent repeats the request.
	{"lose answers, break streams", 3, false, func(x *strike) {
		x.s.aim.Store(&aim{kind: "link-down/proposed", action: Cut, streams: true, left: 1 + x.rng.IntN(8), again: 5})
	}},
}

func (x *strike) crash(m *Member) {
	if m.Host.Up() {
		m.Host.Crash()
		x.back(m)
	}
}

func (x *strike) back(m *Member) { m.Host.RestartAfter(100*time.Millisecond + x.upTo(4*time.Second)) }

func (x *strike) starve(m *Member) {
	m.Host.SetCPUDelay(x.upTo(300 * time.Millisecond))
	x.lasting(func() { m.Host.SetCPUDelay(0) })
}

func (x *strike) killOn(m *Member) {
	for _, a := range x.s.alive(m) {
		a.Kill()
	}
}

// partition splits the hosts at random into the given number of groups.
func (x *strike) partition(groups int) {
	hosts := x.hosts(groups)
	for _, group := range hosts {
		x.on = append(x.on, fmt.Sprint(group))
	}
	x.lasting(x.s.c.W.Net.Partition(hosts...))
}

// cutFromLeader breaks the paths between the leader and two hosts, for long enough that they take a detour,
// and that other faults hit it.
func (x *strike) cutFromLeader() {
	holder, _ := x.holder()
	leader := x.leader()
	x.length += 4 * time.Second
	for _, m := range []*Member{holder, x.member()} {
		x.lasting(one(x.rng, brokenPaths).do(x.s.c.W.Net, m.Host, leader.Host))
	}
}

// changeSides cuts the leader off from the other voters. Each host without a vote reaches only
// one of the two sides, which is drawn anew again and again.
func (x *strike) changeSides() {
	c, leader := x.s.c, x.leader()
	voters, end := c.voters(), c.W.Now()+x.length
	votes := func(h *Host) bool { return slices.ContainsFunc(voters, func(m *Member) bool { return m.Host == h }) }
	x.lasting(c.W.Net.Sever(leader.Host.Name+" and the other voters", func(from, to *Host) bool {
		return (from == leader.Host) != (to == leader.Host) && votes(from) && votes(to)
	}))
	x.s.lasts.Go(func() {
		for c.W.Now() < end && x.s.peace.Err() == nil {
			withLeader := map[*Host]bool{}
			for _, m := range c.all() {
				if !votes(m.Host) {
					withLeader[m.Host] = x.rng.IntN(2) == 0
				}
			}
			undo := c.W.Net.Firewall(fmt.Sprint("with the leader: ", withLeader), Wall{Reject: true}, func(from, to *Host) bool {
				with, changes := withLeader[from]
				return changes && with != (to == leader.Host)
			})
			time.Sleep(min(end-c.W.Now(), time.Millisecond+x.upTo(time.Second)))
			undo()
		}
	})
}

// hosts puts each host into one of the given number of groups, at random. A group can be
// empty.
func (x *strike) hosts(groups int) [][]*Host {
	out := make([][]*Host, groups)
	for _, m := range x.s.c.all() {
		i := x.rng.IntN(groups)
		out[i] = append(out[i], m.Host)
	}
	return out
}

func (x *strike) stopApp() {
	a := x.app()
	if a == nil || !a.Stop() {
		return
	}
	began := x.s.c.W.Now()
	x.s.later(x.upTo(7*time.Second), func() {
		x.s.c.Checks.continued(a, x.s.c.W.Now()-began)
		a.Continue()
	})
}

// transfer makes m hand over its leadership to another voter. It does not wait, because a
// transfer can hang.
//
// The first transfer of a term calls the library directly, so that it may choose a voter that hangs. Later ones take the
// agent's own way, which avoids such a voter: a second transfer to it would block two of the library's goroutines
// for ever (hashicorp/raft#696).
func (x *strike) transfer(m *Member) {
	agent, node := m.Agent(), m.node()
	if node == nil {
		return
	}
	if _, again := x.s.transferred.LoadOrStore(hostTerm{m.Host, node.Term()}, true); again {
		x.s.background(func(ctx context.Context) { _ = agent.Raft().HandOver(ctx) })
		return
	}
	x.s.background(func(ctx context.Context) { _ = node.Transfer(ctx, "", "") })
}

type hostTerm struct {
	host *Host
	term uint64
}

// removeVoter removes a voter from Raft's configuration, as a leader does that misses the
// voter. The next leader finds that the voter is well, and takes it back: as a standby first,
// and as a voter once it has caught up.
func (x *strike) removeVoter() {
	m := x.voter()
	if l := x.s.c.Leader(); l != nil && l != m {
		x.s.background(func(context.Context) {
			_ = changeMembers(l, func(ctx context.Context, c *consensus.Configuration) error {
				if !x.s.mayLose(m) { // without m, the cluster could never elect a leader again
					return nil
				}
				return c.Remove(ctx, consensus.ServerID(m.Agent().ServerID()))
			})
		})
	}
}

// changeMembers makes a leader change Raft's configuration.
func changeMembers(leader *Member, change func(context.Context, *consensus.Configuration) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	node := leader.node()
	if node == nil {
		return consensus.ErrNotLeading
	}
	l := node.Leadership()
	if l == nil {
		return consensus.ErrNotLeading
	}
	c, err := l.Configuration(ctx)
	if err != nil {
		return err
	}
	return change(ctx, c)
}

func (s *Schedule) lockInfo(lock string) (info fsm.LockInfo) {
	if l := s.c.Leader(); l != nil {
		l.Inspect(func(st *fsm.State) { info, _ = st.View().Get(lock) })
	}
	return info
}

// revoke takes a lock from its current holder. The command is sent through a random agent.
func (x *strike) revoke(lock string, now bool) {
	via, info := x.hits(x.s.c.pick(x.rng, x.s.c.present())), x.s.lockInfo(lock)
	token := info.Holder.GetToken()
	if token == 0 || via.Agent() == nil || !via.Host.Up() {
		return
	}
	x.s.c.Checks.revocation(token, now)
	requests := via.Agent().Plain()
	x.s.background(func(ctx context.Context) {
		_, _ = requests.Propose(ctx, &command.Command{Kind: &command.Command_Revoke{Revoke: &command.Revoke{
			Lock: info.Lock, Token: token, Now: now, By: "schedule",
		}}})
	})
}

// aim is a fault that waits for a certain frame, for example the third
// "link-up/propose/open".
type aim struct {
	kind   string // the beginning of the frame's kind, or a pattern for path.Match
	action Action
	spares bool // the same as in fault
	// streams means that the streams of the applications on the receiver's host break too.
	streams bool
	// left counts the matching frames until the fault. It then repeats again more times, at every second
	// matching frame. World.mu guards both.
	left, again int
}

func (a *aim) at(kind string) bool {
	like, _ := path.Match(a.kind, kind)
	return like || strings.HasPrefix(kind, a.kind)
}

// aims are the kinds of frames at which a crash or a cut is most dangerous: one side has
// sent something, and the other has not received it. "app" matches all streams of
// applications.
var aims = []string{
	"link-up/propose/open", "link-up/propose/resume", "link-up/propose/acquire", "link-up/propose/release",
	"link-up/propose/take", "link-up/propose/convert", "link-up/propose/reconcile", "link-up/propose/end", "link-up/propose/cancel", "link-up/propose/plain", "link-up/propose",
	"link-up/hello", "link-up/beat", "link-up/query", "link-down/welcome", "link-down/proposed", "link-down/notice",
	"link-down/beat", "link-down/query", "raft/AppendEntries", "raft/AppendEntries-reply", "raft/RequestVote",
	"raft/RequestVote-reply", "raft/InstallSnapshot", "raft/TimeoutNow", "ask/term", "ask/term-reply", "app",
}

// streamAims are the same for the streams between applications and their agents.
var streamAims = []string{
	"app*/open", "app*/resume", "app*/join", "app*/acquire", "app*/acquire", "app*/cancel", "app*/release", "app*/reconcile",
	"app*/take", "app*/convert", "app*-down/converted",
	"app*/set_ttl", "app*/end", "app*-down/attached", "app*-down/answer", "app*-down/answer", "app*-down/update", "app*-down/reconciled",
}

// frame is the schedule's hook: it sees every message when it is sent.
func (s *Schedule) frame(f *Frame) Action {
	if f.Kind == "link-up/hello" {
		s.hellos.Add(1)
	}
	if f.Kind == "raft/TimeoutNow" && s.unheard.CompareAndSwap(true, false) {
		old, votes := s.c.W.Host(f.From), make(map[*Host]bool)
		for _, m := range s.c.voters() {
			votes[m.Host] = true
		}
		s.later(2*time.Second, s.c.W.Net.Sever("voters to "+f.From, func(from, to *Host) bool { return to == old && votes[from] }))
	}
	if action := s.fire(&s.interrupt, f); action != Deliver {
		return action
	}
	return s.fire(&s.aim, f)
}

func (s *Schedule) fire(at *atomic.Pointer[aim], f *Frame) Action {
	a := at.Load()
	if a == nil || !a.at(f.Kind) {
		return Deliver
	}
	s.c.W.mu.Lock()
	a.left--
	fire, last := a.left == 0, a.again == 0
	if fire && !last {
		a.left, a.again = 2, a.again-1
	}
	s.c.W.mu.Unlock()
	if !fire {
		return Deliver
	}
	if last {
		at.CompareAndSwap(a, nil)
	}
	s.c.Checks.count(fmt.Sprintf("aimed %v", a.action))
	if a.streams {
		s.later(0, func() {
			for _, app := range s.alive(nil) {
				if app.m.Host.Name == f.To {
					app.Break()
				}
			}
		})
	}
	if !a.spares {
		s.c.Checks.disturb(0)
	}
	return a.action
}
