package leader

import (
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
)

func keptName(i int) string { return fmt.Sprintf("order/%06d", i) }

// keepMany leaves n kept locks behind.
func (v *voter) keepMany(n int, least time.Duration) {
	_, before := v.holder(0)
	v.applyAll(2*n, func(i int) *command.Command {
		lock, token := keptName(i/2), before+1+uint64(i/2)
		if i%2 == 1 {
			return &command.Command{Kind: &command.Command_PlainRelease{PlainRelease: &command.PlainRelease{Owner: "o", Lock: lock, Token: token}}}
		}
		return &command.Command{Kind: &command.Command_PlainTake{PlainTake: &command.PlainTake{
			Acquire: &command.PlainAcquire{Owner: "o", Lock: lock, TtlNanos: uint64(time.Minute), Identity: "uid:1"},
			Terms:   &command.Terms{LeastNanos: uint64(least)},
		}}}
	})
}

func TestNewLeaderServesBeforeItHasAllTimers(t *testing.T) {
	const locks, least = 2*adoptPage + 10, time.Minute
	withTenants(t, func(t *testing.T, v *voter) {
		expect := func(when string, wantKept, wantTimers int) {
			t.Helper()
			v.node.Inspect(func(s *fsm.State) {
				v.leader.mu.Lock()
				defer v.leader.mu.Unlock()
				if kept, timers := s.Counts().Kept, len(v.leader.minimums.all); kept != wantKept || timers != wantTimers {
					t.Errorf("%s: %d kept locks and %d timers, want %d and %d", when, kept, timers, wantKept, wantTimers)
				}
			})
		}
		taken := time.Now()
		v.keepMany(locks, least)
		time.Sleep(least / 2)
		v.stop()
		v.start()
		expect("at first", locks, adoptPage)

		// Neither of these locks has a timer yet.
		if left := time.Duration(v.host("h").ask(get(keptName(locks - 1))).Locks[0].KeptNanos); left < least/2 || left > least/2+3*tickInterval {
			t.Errorf("a read says that %v are left, want about %v", left, least/2)
		}
		v.apply(&command.Command{Kind: &command.Command_Reclaim{Reclaim: &command.Reclaim{Lock: keptName(locks - 2), How: command.Reclaim_HOW_NOW}}})

		time.Sleep(least - time.Since(taken) - time.Millisecond)
		expect("just before the end", locks-1, locks-1)
		time.Sleep(least / 4)
		expect("after the end", 0, 0)
	})
}

// BenchmarkAdopt measures how long 100,000 kept locks keep a new leader from serving.
func BenchmarkAdopt(b *testing.B) {
	v := newVoter(b)
	old := v.start()
	defer v.stop()
	v.keepMany(100_000, time.Hour)
	for b.Loop() {
		l := newLeader(Config{Leadership: old.leadership, Clock: v.clock, Changes: v.changes, Log: slog.New(slog.DiscardHandler)})
		v.node.Inspect(l.adopt)
		l.Close()
	}
}
