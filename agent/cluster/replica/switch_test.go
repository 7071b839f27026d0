package replica

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/agent/cluster/membership"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/internal/telemetry"
)

// desk is everything around a Switch. It notes what happens, in order.
type desk struct {
	mu        sync.Mutex      // guards the rest
	node      *consensus.Node // not nil: the server runs
	duplicate string
	fails     error // of a start
	disk      error // of a write
	// marked is the cluster version for which the data directory is marked; 0 means 1.
	marked uint32
	did    []string
}

func (d *desk) set(f func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	f()
}

func (d *desk) note(what string) { d.set(func() { d.did = append(d.did, what) }) }

func (d *desk) Node() (node *consensus.Node) {
	d.set(func() { node = d.node })
	return node
}

func (d *desk) Role() string { return telemetry.Voter }

func (d *desk) start(_ string, _ bool, record func() error) error {
	var fails error
	if d.set(func() { fails = d.fails }); fails != nil {
		d.note("fails")
		return fails
	}
	if record != nil {
		if err := record(); err != nil {
			return err
		}
	}
	d.note("start")
	d.set(func() { d.node = new(consensus.Node) })
	return nil
}

func (d *desk) Stop() error {
	d.note("stop")
	d.set(func() { d.node = nil })
	return nil
}

func (d *desk) useJournal() error {
	if d.tryDisk() != nil {
		d.note("no journal")
		return d.tryDisk()
	}
	d.note("journal")
	return nil
}

func (d *desk) Look(context.Context, []membership.Member) (address string) {
	d.set(func() { address = d.duplicate })
	return address
}

func (d *desk) tryDisk() (err error) {
	d.set(func() { err = d.disk })
	return err
}

func (d *desk) JoinRaft(uint32, []membership.Member, int) error {
	d.note("join")
	return nil
}

func (d *desk) LeaveRaft() error {
	d.note("leave")
	return nil
}

func (d *desk) Mark(uint32) error {
	d.note("mark")
	return nil
}

func (d *desk) Marked() (version uint32) {
	d.set(func() { version = max(1, d.marked) })
	return version
}

const (
	member = linkpb.Membership_MEMBERSHIP_MEMBER
	none   = linkpb.Membership_MEMBERSHIP_NONE
	silent = linkpb.Membership_MEMBERSHIP_UNSPECIFIED
)

// switching runs f with a Switch. hear answers one heartbeat a second for some time.
func switching(t *testing.T, d *desk, f func(w *Switch, hear func(m linkpb.Membership, seconds int))) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w := NewSwitch(SwitchConfig{
			ClusterID: func() string { return "c" }, Duplicates: d, Record: d, Log: slog.New(slog.DiscardHandler),
			Members: func(context.Context) ([]membership.Member, int, error) { return nil, 0, nil },
			TryDisk: d.tryDisk, Marked: func() {}, Switched: func() {},
		})
		w.server = d
		ctx, stop := context.WithCancel(t.Context())
		done := make(chan error)
		go func() { done <- w.Run(ctx) }()
		f(w, func(m linkpb.Membership, seconds int) {
			for range seconds {
				w.Heard(1, &linkpb.BeatAnswer{Membership: m})
				time.Sleep(time.Second)
			}
		})
		stop()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

func (d *desk) checkDid(t *testing.T, want ...string) {
	t.Helper()
	d.mu.Lock()
	defer d.mu.Unlock()
	if !slices.Equal(d.did, want) {
		t.Errorf("did %q, want %q", d.did, want)
	}
}

// The record says that the agent is a member before its server can vote.
func TestMemberIsRecordedBeforeItStarts(t *testing.T) {
	d := &desk{}
	switching(t, d, func(_ *Switch, hear func(linkpb.Membership, int)) { hear(member, 3) })
	d.checkDid(t, "join", "start")
}

// A server stops only if one leader has said for 30 s on end that it is no member.
func TestRemovedServerStopsLate(t *testing.T) {
	d := &desk{node: new(consensus.Node)}
	switching(t, d, func(w *Switch, hear func(linkpb.Membership, int)) {
		for _, other := range []linkpb.Membership{member, silent} {
			hear(none, 29)
			hear(other, 1)
		}
		hear(none, 29)
		w.Heard(2, &linkpb.BeatAnswer{Membership: none}) // another leader
		time.Sleep(time.Second)
		d.checkDid(t)
		for range 31 {
			w.Heard(2, &linkpb.BeatAnswer{Membership: none})
			time.Sleep(time.Second)
		}
		d.checkDid(t, "stop", "leave")
	})
}

// While another agent runs on a copy of the data, the server does not start.
func TestNoServerBesideADuplicate(t *testing.T) {
	d := &desk{duplicate: "elsewhere"}
	switching(t, d, func(w *Switch, hear func(linkpb.Membership, int)) {
		hear(member, 100)
		d.checkDid(t)
		if !strings.Contains(w.Problem().GetText(), "elsewhere") {
			t.Errorf("the problem is %q", w.Problem().GetText())
		}
		d.set(func() { d.duplicate = "" })
		hear(member, 61)
		if d.checkDid(t, "join", "start"); w.Problem().GetText() != "" {
			t.Errorf("the problem is %q", w.Problem().GetText())
		}
	})
}

// A program that does not know the commands of the cluster would have another state than the
// other replicas.
func TestNoServerThatIsTooOld(t *testing.T) {
	d := &desk{}
	switching(t, d, func(w *Switch, _ func(linkpb.Membership, int)) {
		w.Heard(1, &linkpb.BeatAnswer{Membership: member, Mark: command.VersionNewest + 1})
		time.Sleep(time.Second)
		if d.checkDid(t); !strings.Contains(w.Problem().GetText(), errTooOld.Error()) {
			t.Errorf("the problem is %q", w.Problem().GetText())
		}
	})
}

// If the server cannot start, the agent goes on without it. The next attempts follow, with
// pauses that get longer.
func TestServerThatCannotStartIsTriedAgain(t *testing.T) {
	d := &desk{fails: errors.New("damaged")}
	switching(t, d, func(w *Switch, hear func(linkpb.Membership, int)) {
		hear(member, 3600)
		n := 0
		d.set(func() { n = len(d.did) })
		if n < 60 || n > 70 || !strings.Contains(w.Problem().GetText(), "damaged") {
			t.Errorf("%d attempts in an hour; the problem is %q", n, w.Problem().GetText())
		}
		d.set(func() { d.fails, d.did = nil, nil })
		hear(member, 61)
		if d.checkDid(t, "join", "start"); w.Problem().GetText() != "" {
			t.Errorf("the problem is %q", w.Problem().GetText())
		}
	})
}

// While the disk is full, nothing touches the record: after a write that failed, the whole agent
// would have to stop, although it can serve its applications without the disk.
func TestFullDiskLeavesTheRecordAlone(t *testing.T) {
	d := &desk{disk: errors.New("no space left")}
	switching(t, d, func(w *Switch, hear func(linkpb.Membership, int)) {
		hear(member, 100)
		hear(none, 100)
		d.checkDid(t)
		d.set(func() { d.disk = nil })
		hear(none, 100)
		d.checkDid(t, "leave")
		hear(member, 1)
		d.checkDid(t, "leave", "join", "start")
		finish := func() {
			w.Heard(1, &linkpb.BeatAnswer{Membership: member, Mark: command.VersionNewest})
			time.Sleep(time.Second)
		}
		d.set(func() { d.disk = errors.New("no space left") })
		finish()
		d.set(func() { d.disk = nil })
		d.checkDid(t, "leave", "join", "start")
		time.Sleep(time.Minute)
		finish()
		d.checkDid(t, "leave", "join", "start", "mark")
	})
}

// An older release would not see what is in the journal. So a server gets one only when such a
// release refuses the data directory. If there is no room for it, the server goes on without, and
// the next attempt comes later.
func TestJournalWaitsForTheMark(t *testing.T) {
	d := &desk{}
	switching(t, d, func(_ *Switch, hear func(linkpb.Membership, int)) {
		hear(member, 3)
		d.checkDid(t, "join", "start")
		d.set(func() { d.marked, d.disk = 2, errors.New("disk full") })
		hear(member, 30)
		d.checkDid(t, "join", "start", "no journal")
		d.set(func() { d.disk = nil })
		hear(member, 32)
		d.checkDid(t, "join", "start", "no journal", "journal", "journal")
	})
}
