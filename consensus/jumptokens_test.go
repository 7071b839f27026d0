package consensus

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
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
