package consensus

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

func TestGroupCommit(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 0, nil)
		defer c.close()
		m, l := c.leader()
		before := m.node.LastIndex()
		const count = 2000
		var mu sync.Mutex
		var order []int
		for i := range count {
			err := l.Propose(Proposal{Command: acquire(fmt.Sprint(i)), Done: func(_ *command.Result, err error) {
				if err != nil {
					t.Errorf("proposal %d: %v", i, err)
				}
				mu.Lock()
				defer mu.Unlock()
				order = append(order, i)
			}})
			if err != nil {
				t.Fatalf("propose %d: %v", i, err)
			}
		}
		until(t, "all answered", func() bool { mu.Lock(); defer mu.Unlock(); return len(order) == count })
		for i, got := range order {
			if got != i {
				t.Fatalf("answer %d is for proposal %d", i, got)
			}
		}
		if entries := m.node.LastIndex() - before; entries > 6 {
			t.Errorf("%d proposals took %d entries", count, entries)
		}
	})
}

// TestEntryBounds checks that a round ends where its entry is full, and which proposals
// are refused.
func TestEntryBounds(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 1, 0, func(cfg *Config) { cfg.QueueMax, cfg.QueueBytesMax = 10, 1<<20 })
		defer c.close()
		m, l := c.leader()
		blob := func(n int) *command.Command {
			return &command.Command{Session: make([]byte, n), Kind: &command.Command_Acknowledge{Acknowledge: &command.Acknowledge{}}}
		}
		if err := l.Propose(Proposal{Command: blob(entryBytesMax), Done: func(*command.Result, error) {}}); !errors.Is(err, ErrTooLarge) {
			t.Errorf("too large: %v", err)
		}
		hold := make(chan struct{})
		m.disk.Change(func() { m.disk.Hold = hold })
		var answers sync.WaitGroup
		done := func(*command.Result, error) { answers.Done() }
		add := func(vital bool, n int) error {
			answers.Add(1)
			err := l.Propose(Proposal{Command: blob(n), Vital: vital, Done: done})
			if err != nil {
				answers.Done()
			}
			return err
		}
		if err := add(false, 1); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Millisecond) // until its round is under way
		tests := []struct {
			name   string
			vital  bool
			bytes  int
			places int
		}{
			{"ordinary by count", false, 1, 10},
			{"vital by bytes", true, 100 << 10, 10},
		}
		for _, tt := range tests {
			for i := range tt.places {
				if err := add(tt.vital, tt.bytes); err != nil {
					t.Errorf("%s: place %d: %v", tt.name, i, err)
				}
			}
			if err := add(tt.vital, tt.bytes); !errors.Is(err, ErrQueueFull) {
				t.Errorf("%s: past the bound: %v", tt.name, err)
			}
		}
		close(hold)
		answers.Wait()
	})
}

func TestAdmitAnswersWithoutEntry(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 1, 0, nil)
		defer c.close()
		m, l := c.leader()
		session := make([]byte, 16)
		type seen struct{ touched bool }
		var mu sync.Mutex
		var looks []seen
		m.side.mu.Lock()
		m.side.admit = func(cmd *command.Command, _ *fsm.State, touched bool) *command.Result {
			mu.Lock()
			defer mu.Unlock()
			looks = append(looks, seen{touched})
			if cmd.GetReconcile() != nil && !touched {
				return &command.Result{Code: command.Code_CODE_OK, Detail: "admitted"}
			}
			return nil
		}
		m.side.mu.Unlock()
		reconcile := &command.Command{Session: session, Kind: &command.Command_Reconcile{Reconcile: &command.Reconcile{}}}
		ack := &command.Command{Session: session, Kind: &command.Command_Acknowledge{Acknowledge: &command.Acknowledge{}}}

		before := m.node.LastIndex()
		if a := propose(t, l, reconcile); a.result.GetDetail() != "admitted" || m.node.LastIndex() != before {
			t.Errorf("not answered from the state: %v, %d entries", a.result, m.node.LastIndex()-before)
		}
		hold := make(chan struct{})
		m.disk.Change(func() { m.disk.Hold = hold })
		var answers sync.WaitGroup
		for _, cmd := range []*command.Command{ack, ack, reconcile} {
			answers.Add(1)
			if err := l.Propose(Proposal{Command: cmd, Done: func(*command.Result, error) { answers.Done() }}); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Millisecond)
		}
		close(hold)
		answers.Wait()
		want := []seen{{false}, {false}, {false}, {true}} // alone, alone, then the first and second of one round
		if fmt.Sprint(looks) != fmt.Sprint(want) {
			t.Errorf("touched: %v, want %v", looks, want)
		}
		before = m.node.LastIndex()
		if a := propose(t, l, &command.Command{Session: session}); a.result.GetCode() != command.Code_CODE_UNKNOWN_KIND || m.node.LastIndex() != before {
			t.Errorf("a kind above the version: %v, %d entries", a.result, m.node.LastIndex()-before)
		}
	})
}

// TestEveryProposalIsAnsweredOnce proposes commands all the time. Meanwhile leaders are
// cut off, restarted, or made to transfer their leadership. At the end the test compares
// the answers with the log.
func TestEveryProposalIsAnsweredOnce(t *testing.T) {
	needs.Slow(t)
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 5, 0, nil)
		defer c.close()
		c.leader()
		var mu sync.Mutex
		answers := make(map[string][]error)
		refused := make(map[string]bool)
		stop := make(chan struct{})
		var load sync.WaitGroup
		for w := range 4 {
			load.Go(func() {
				rng := rand.New(rand.NewPCG(1, uint64(w)))
				for i := 0; ; i++ {
					select {
					case <-stop:
						return
					case <-time.After(time.Duration(20+rng.IntN(40)) * time.Millisecond):
					}
					for _, m := range c.members {
						l := m.side.leadership()
						if l == nil {
							continue
						}
						name := fmt.Sprintf("%d-%d-%s", w, i, m.id)
						err := l.Propose(Proposal{Command: acquire(name), Done: func(_ *command.Result, err error) {
							mu.Lock()
							defer mu.Unlock()
							answers[name] = append(answers[name], err)
						}})
						if err != nil {
							mu.Lock()
							refused[name] = true
							mu.Unlock()
						}
					}
				}
			})
		}
		for round := range 12 {
			time.Sleep(time.Second)
			m, _ := c.leader()
			switch round % 3 {
			case 0:
				c.net.Cut(m.addr, c.addrs(m)...)
				time.Sleep(4 * time.Second)
				c.net.Heal()
			case 1:
				_ = m.node.Transfer(t.Context(), "", "")
			case 2:
				if err := m.node.Close(); err != nil {
					t.Fatal(err)
				}
				time.Sleep(3 * time.Second)
				c.open(m)
			}
		}
		close(stop)
		load.Wait()
		time.Sleep(20 * time.Second)
		m, l := c.leader()
		if a := propose(t, l, acquire("last")); a.err != nil {
			t.Fatal(a.err)
		}
		applied := appliedNames(t, m)
		mu.Lock()
		defer mu.Unlock()
		var ok, not, unknown int
		for name, errs := range answers {
			if len(errs) != 1 {
				t.Fatalf("%s answered %d times: %v", name, len(errs), errs)
			}
			switch {
			case errs[0] == nil:
				ok++
				if applied[name] != 1 {
					t.Errorf("%s was answered and is applied %d times", name, applied[name])
				}
			case errors.Is(errs[0], ErrNotLeading):
				not++
				if applied[name] != 0 {
					t.Errorf("%s was answered %v and is applied", name, errs[0])
				}
			case errors.Is(errs[0], ErrUnknown):
				unknown++
			default:
				t.Errorf("%s: %v", name, errs[0])
			}
		}
		for name := range applied {
			if len(answers[name]) == 0 && name != "last" {
				t.Errorf("%s is applied and was not answered", name)
			}
			if refused[name] {
				t.Errorf("%s was refused and is applied", name)
			}
		}
		if ok == 0 || unknown == 0 {
			t.Errorf("the test shows nothing: %d applied, %d not, %d unknown", ok, not, unknown)
		}
	})
}
