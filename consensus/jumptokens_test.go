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

// Each random number gives another jump, and none adds more than 2^36, on which the numbers in docs/backup.md rely.
func TestEveryChoiceGivesAnotherJump(t *testing.T) {
	const now, clock = 1_800_000_000, 1_800_000_000 << 21
	for _, token := range []uint64{0, clock - 1<<40 - 1<<35, clock - 1<<40, clock - 1, clock, clock + 1, clock + tokensAhead} {
		var choice, last uint64
		n := &Node{cfg: Config{Random: func(n uint64) uint64 { return choice % n }}}
		least := max(token+command.TokenJump, clock)
		for choice = range 30_000 {
			next := n.jumpSeconds(token, now) << 21
			if next < least || next <= last {
				t.Fatalf("from %d, choice %d jumps to %d, and the one before to %d", token, choice, next, last)
			}
			last = next
		}
		n.cfg.Random = func(n uint64) uint64 { return n - 1 }
		if most := n.jumpSeconds(token, now) << 21; most > least+1<<36 {
			t.Errorf("from %d, a jump adds up to %d", token, most-least)
		}
	}
}
