package sim

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/raftlock/raftlock/agent/cluster/tenants"
	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/tests/helpers/liar"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// TestSchedulesWithALiar runs schedules beside a tenant that knows the ids and attachments of all sessions,
// and sends wrong frames. The checkers judge everybody else as usual. RAFTLOCK_LIARS is the number of schedules.
func TestSchedulesWithALiar(t *testing.T) {
	needs.Also(t, "search")
	first := setting(t, "RAFTLOCK_SEED", 1)
	for seed := first; seed < first+setting(t, "RAFTLOCK_LIARS", 1); seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := New(t, seed)
				cfg := varied(w, ScheduleConfig())
				cfg.Tenants = cmp.Or(cfg.Tenants, "tenants:\n") + fmt.Sprintf("  %s: {tokens: [%q]}\n", lyingTenant, tenants.Hash("token"))
				c := NewCluster(w, cfg)
				defer c.Close()
				l := &liarConn{answers: map[command.Code]int{}}
				run(c, safety, 1, scheduleTTLs, func(s *Schedule) {
					var lying sync.WaitGroup
					ctx, stop := context.WithCancel(t.Context())
					defer lying.Wait()
					defer stop()
					lying.Go(func() {
						for n := uint64(1); ctx.Err() == nil; n++ {
							l.lie(ctx, c, seed<<20+n)
							time.Sleep(100 * time.Millisecond)
						}
					})
					s.strike(s.plan())
				})
				for _, code := range []command.Code{command.Code_CODE_OK, command.Code_CODE_DENIED, command.Code_CODE_NO_SESSION} {
					if l.answers[code] < 10 {
						t.Errorf("the liar got too few %v: %v", code, l.answers)
					}
				}
			})
		})
	}
}

// TestModelFollowsALiar applies a liar's commands for its own locks straight to the state, and compares
// that with the model after each. This finds in seconds what schedules meet once in hundreds.
func TestModelFollowsALiar(t *testing.T) {
	first := setting(t, "RAFTLOCK_SEED", 1)
	for seed := first; seed < first+200*setting(t, "RAFTLOCK_LIARS", 1); seed++ {
		state, model, acked := fsm.New(), newModelCheck(), newAckedCheck()
		var history []any
		apply := func(c *command.Command) *command.Result {
			e := &committed{index: state.Index() + 1, term: 1, entry: &command.Entry{Format: command.FormatEntry, Term: 1, Commands: []*command.Command{c}}}
			data, err := proto.Marshal(e.entry)
			if err != nil {
				t.Fatal(err)
			}
			e.outcome = state.Apply(e.index, e.term, data)
			r := e.outcome.Results[0]
			history = append(history, c, " => ", r, "\n")
			if wrong := cmp.Or(model.see(0, e), acked.see(0, e), acked.see(0, censusOf(state, &Host{Name: "the state"}, true))); wrong != "" {
				t.Fatalf("seed %d: %s, after\n%s", seed, wrong, fmt.Sprint(history...))
			}
			return r
		}
		apply(&command.Command{Kind: &command.Command_Establish{Establish: &command.Establish{ClusterId: "c"}}})
		apply(&command.Command{Kind: &command.Command_SetVersion{SetVersion: &command.SetVersion{Version: command.VersionNewest}}})
		frames := liar.New(seed, liar.Known{
			Agent: &command.Agent{Name: "liar/a", Incarnation: 1}, Own: liar.Session{ID: fsm.ID{1}},
			Locks: []string{"liar/x", "liar/y"}, Owners: []string{"o", "p"}, TTLMax: uint64(time.Second),
		})
		for range 300 {
			c := frames.Next().GetPropose().GetCommand()
			if _, exists := state.Session(frames.Own.ID); !exists {
				c = opening(frames.Known)
			}
			// The leader would refuse other sessions, and commands that name neither a session nor a lock.
			if c == nil || len(c.Session) == 0 && !strings.Contains(c.String(), "liar/") || len(c.Session) > 0 && fsm.ID(c.Session) != frames.Own.ID {
				continue
			}
			apply(c)
			own, _ := state.Session(frames.Own.ID)
			frames.Own.Attachment = own.Attachment
		}
	}
}

// opening returns the command that opens the liar's own session.
func opening(k liar.Known) *command.Command {
	return &command.Command{Session: k.Own.ID[:], Seq: 1, Kind: &command.Command_Open{Open: &command.Open{
		SecretHash: make([]byte, command.SecretHashBytes), Agent: k.Agent, TtlNanos: k.TTLMax, Identity: "uid:1@liar/a"}}}
}

// liarConn is the leader's end of the liar's links, one at a time.
type liarConn struct {
	next    func() *link.Up
	ended   context.Context
	end     context.CancelFunc
	own     atomic.Uint64        // the attachment of its newest session
	answers map[command.Code]int // only Send uses it
}

// lie sends frames on one link, for at most two seconds.
func (l *liarConn) lie(ctx context.Context, c *Cluster, seed uint64) {
	m := c.Leader()
	if m == nil {
		return
	}
	secret := fmt.Appendf(nil, "%016x", seed)
	known := liar.Known{
		Agent: &command.Agent{Name: "liar/a", Incarnation: link.Incarnation(secret)}, Own: liar.Session{ID: fsm.ID(secret)},
		Locks: []string{"liar/x", "liar/y"}, Owners: []string{"o"}, TTLMax: uint64(time.Second),
	}
	m.Inspect(func(s *fsm.State) {
		s.Sessions(func(i fsm.SessionInfo) bool {
			known.Foreign = append(known.Foreign, liar.Session{ID: i.ID, Attachment: i.Attachment})
			if i.Plain {
				known.Owners = append(known.Owners, i.Owner)
			}
			return true
		})
		locks, _ := s.View().List(fsm.Filter{})
		for _, lock := range locks {
			known.Locks = append(known.Locks, lock.Lock)
		}
	})
	frames, opened := liar.New(seed, known), false
	l.next = func() *link.Up {
		if frames.Own.Attachment = l.own.Load(); opened {
			return frames.Next()
		}
		opened = true
		return &link.Up{Frame: &linkpb.Up_Propose{Propose: &linkpb.Propose{Command: opening(known)}}}
	}
	l.ended, l.end = context.WithTimeout(ctx, 2*time.Second)
	defer l.end()
	hello := &linkpb.Hello{VersionMin: link.VersionMin, VersionMax: link.VersionMax, Agent: "a", Incarnation: known.Agent.Incarnation, Link: 1}
	m.Agent().ServeTenant(l.ended, &linkpb.Login{Token: "token", Secret: secret, Hello: hello}, func(*linkpb.Welcome) error { return nil }, l)
}

func (l *liarConn) NextBytes() (int, error) { return 0, nil }

func (l *liarConn) Recv() ([]*link.Up, error) {
	select {
	case <-time.After(15 * time.Millisecond):
		return []*link.Up{l.next()}, nil
	case <-l.ended.Done():
		return nil, link.ErrClosed
	}
}

func (l *liarConn) Send(frames []*link.Down) error {
	for _, f := range frames {
		r := f.GetProposed().GetResult()
		if l.answers[r.GetCode()]++; r.GetAttachment() != 0 {
			l.own.Store(r.Attachment)
		}
	}
	return nil
}

func (l *liarConn) Close() { l.end() }
