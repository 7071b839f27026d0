package consensus

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/consensus/hraft/rafttest"
	"github.com/raftlock/raftlock/fsm/command"
)

// clockToken returns the clock's value as a token.
func clockToken() uint64 {
	now := time.Now()
	return uint64(now.Unix())<<21 + uint64(now.Nanosecond())<<21/1e9
}

// One cluster after another is founded, within a second if it can. An ordinary election does not jump.
func TestNewClusterBeginsAtTheClock(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var last uint64
		for _, voters := range []int{1, 1, 3, 3} {
			c := newCluster(t, voters, 0, func(cfg *Config) { cfg.FirstTokens = TokensFromClock })
			lead, l := c.leader()
			token := mustPropose(t, l, "a")
			time.Sleep(time.Millisecond)
			if now := clockToken(); token <= last || token > now || token < now-tokensPerSecond {
				t.Errorf("%d voters begin with token %d, after %d and at the clock %d", voters, token, last, now)
			}
			if last = token; voters > 1 {
				c.stop(lead)
				_, l = c.leader(lead)
				if last = mustPropose(t, l, "b"); last != token+1 {
					t.Errorf("after an election, token %d follows %d", last, token)
				}
			}
			c.close()
		}
	})
}

// The disks are set back to copies from several restarts ago. Then the same happens with a clock that is set back too.
func TestRevertedDisksJumpToTheClock(t *testing.T) {
	for _, voters := range []int{1, 3} {
		bubble(t, func(t *testing.T) {
			c := newClusterWith(t, voters, new(wallClock))
			defer c.close()
			lead, l := c.leader()
			raise := &command.Command{Kind: &command.Command_SetVersion{SetVersion: &command.SetVersion{Version: command.VersionSafeDefaults}}}
			raised := make(chan error, 1)
			if err := l.Propose(Proposal{Command: raise, Done: func(_ *command.Result, err error) { raised <- err }}); err != nil || <-raised != nil {
				t.Fatalf("%s cannot raise the version", lead.id)
			}
			last := mustPropose(t, c.restart(0, nil), "first")
			time.Sleep(time.Second)
			copies := []map[*member]*rafttest.Disk{c.images(t), c.images(t), c.images(t)}
			for i, disks := range []map[*member]*rafttest.Disk{nil, nil, copies[0], nil} {
				token := mustPropose(t, c.restart(0, disks), fmt.Sprint("lock", i))
				time.Sleep(time.Millisecond)
				if now := clockToken(); token <= last || token > now {
					t.Errorf("%d voters, restart %d: token %d follows %d, at the clock %d", voters, i, token, last, now)
				}
				last = token
			}
			stopped, tune := time.Now(), c.tune
			c.tune = func(cfg *Config) {
				tune(cfg)
				cfg.Wall = func() time.Time { return stopped }
			}
			if a, b := mustPropose(t, c.restart(0, copies[1]), "x"), mustPropose(t, c.restart(0, copies[2]), "x"); a == b {
				t.Errorf("%d voters give out token %d twice", voters, a)
			}
		})
	}
}

// A sole voter boots with a wrong clock. Its tokens cannot jump, and the warning must blame the clock.
func TestRefusedJumpNamesTheClock(t *testing.T) {
	for year, says := range map[int]string{1970: "too far ahead of this host's clock", 2200: "clock is too far in the future"} {
		bubble(t, func(t *testing.T) {
			log, err := os.Create(filepath.Join(t.TempDir(), "log"))
			if err != nil {
				t.Fatal(err)
			}
			defer log.Close()
			c := newCluster(t, 1, 0, nil)
			defer c.close()
			voter, _ := c.leader()
			bootIn := func(year int) {
				c.stop(voter)
				c.tune = func(cfg *Config) {
					cfg.Wall = func() time.Time { return time.Date(year, 1, 1, 0, 0, 30, 0, time.UTC) }
					cfg.Log = slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelWarn}))
				}
				c.open(voter)
				c.leader()
			}
			bootIn(2026) // the tokens jump to the clock's value
			bootIn(year)
			text, err := os.ReadFile(log.Name())
			if got := string(text); err != nil || !strings.Contains(got, says) || !strings.Contains(got, fmt.Sprint("clock=", year)) || strings.Contains(got, "2^53") {
				t.Errorf("after a boot in %d, the log has %q, %v", year, got, err)
			}
		})
	}
}

// The same backups are restored again and again, so each jump is forgotten. The clock shows the same time at each
// start, as on a host that has no battery.
func TestForgottenJumpIsNotRepeated(t *testing.T) {
	const day = 24 * time.Hour
	for _, voters := range []int{1, 3} {
		for _, sinceLastJump := range []time.Duration{-365 * day, 0, day, 30 * day} {
			bubble(t, func(t *testing.T) {
				c := newClusterWith(t, voters, new(wallClock))
				defer c.close()
				before := mustPropose(t, c.restart(0, nil), "before")
				time.Sleep(time.Second)
				clock, tune := time.Now().Add(sinceLastJump), c.tune
				c.tune = func(cfg *Config) {
					tune(cfg)
					cfg.Wall = func() time.Time { return clock }
				}
				least := max(before+1<<40, uint64(clock.Unix())<<21) + 1
				var tokens []uint64
				for _, disks := range []map[*member]*rafttest.Disk{c.images(t), c.images(t), c.images(t)} {
					token := mustPropose(t, c.restart(0, disks), "x")
					if slices.Contains(tokens, token) || token < least || token > least+1<<36 {
						t.Errorf("%d voters, %v after a jump to %d: token %d after %d", voters, sinceLastJump, before, token, tokens)
					}
					tokens = append(tokens, token)
				}
			})
		}
	}
}

// While the counter decides a jump, each random number gives another one.
func TestEveryChoiceGivesAnotherJump(t *testing.T) {
	const now, clock = 1_800_000_000, 1_800_000_000 << 21
	for _, token := range []uint64{clock - 1<<40, clock - 1, clock, clock + 1, clock + tokensAhead} {
		var choice, last uint64
		n := &Node{cfg: Config{Random: func(n uint64) uint64 { return choice % n }}}
		for choice = range 30_000 {
			next := n.jumpSeconds(token, now) << 21
			if next < token+command.TokenJump || next <= last {
				t.Fatalf("from %d, choice %d jumps to %d, and the one before to %d", token, choice, next, last)
			}
			last = next
		}
	}
}

// No jump adds more than 2^36 by chance. The numbers in docs/backup.md rely on that.
func TestLargestJump(t *testing.T) {
	const now, clock = 1_800_000_000, 1_800_000_000 << 21
	n := &Node{cfg: Config{Random: func(n uint64) uint64 { return n - 1 }}}
	for _, token := range []uint64{0, clock - 1<<40 - 1<<35, clock - 1<<40, clock, clock + 1, clock + tokensAhead} {
		least := max(token+command.TokenJump, clock)
		if most := n.jumpSeconds(token, now) << 21; most < least || most > least+1<<36 {
			t.Errorf("from %d, a jump ends at up to %d; want %d plus at most 2^36", token, most, least)
		}
	}
}

// A jump is forgotten, and the restored voter makes another from the same counter. These are the chances, which
// the manual states, that the second ends below the first or at the same token.
func TestChancesAfterAForgottenJump(t *testing.T) {
	const (
		counter = 1_800_000_000       // the backup's token counter, as a time
		least   = counter + 1<<19 + 1 // six days later
		past    = least + 1<<15       // and 9.1 hours more
		day     = 24 * 60 * 60
		rarely  = 1.0 / 1000 // endsOfJump cannot show less
	)
	for _, tt := range []struct {
		name               string
		forgotten, restore uint64  // the clock at the two jumps
		falls, repeats     float64 // at most, and no less than 0.01 below
	}{
		{"the forgotten jump is 64 s old", past + day, past + day + 64, 0, 0},
		{"the clock has just got past the counter", counter, past, 0, 0},
		{"both have just become true", past - 64, past, 0, 0},
		{"the forgotten jump is 32 s old", past, past + 32, 0.125, 1.0 / 128},
		{"the clock is restored too", past + day, past + day, 0.5, 1.0 / 64},
		{"the clock is restored too, and has nearly got past the counter", past - 64, past - 64, 0.5, 1.0 / 64},
		{"the clock is halfway past the counter", counter, least + 1<<14, 0.375, rarely},
		{"the counter is six days old", counter, counter + 6*day, 0.5, rarely},
		{"the counter is ahead of the clock", counter - 90*day, counter - day, 0.5, rarely},
		{"the clock is set back", past + day, past + day - 64, 1, 0},
	} {
		first, second := endsOfJump(counter<<21, tt.forgotten), endsOfJump(counter<<21, tt.restore)
		var falls, repeats float64
		for a, chanceA := range first {
			for b, chanceB := range second {
				if b < a {
					falls += chanceA * chanceB
				} else if b == a {
					repeats += chanceA * chanceB
				}
			}
		}
		if falls > tt.falls || falls < tt.falls-0.01 || repeats > tt.repeats*1.001 {
			t.Errorf("%s: tokens fall with a chance of %.4f, and repeat with %.4f; want %.4f and %.4f",
				tt.name, falls, repeats, tt.falls, tt.repeats)
		}
	}
}

// endsOfJump returns the chance of each second at which a jump can end. It tries every value of a draw from up to
// 64 numbers, and 1024 evenly spread values of a larger one, among them the highest.
func endsOfJump(token, now uint64) map[uint64]float64 {
	const few, many = 64, 1024
	chances := make(map[uint64]float64)
	for i := range uint64(few) {
		for j := range uint64(many) {
			n := &Node{cfg: Config{Random: func(n uint64) uint64 {
				if n <= few {
					return i * n / few
				}
				return (j+1)*n/many - 1
			}}}
			chances[n.jumpSeconds(token, now)] += 1.0 / (few * many)
		}
	}
	return chances
}
