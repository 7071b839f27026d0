package membership

import (
	"fmt"
	"strings"
	"time"
)

// logEvery is the interval between repeats of an unchanged "waiting" log line.
const logEvery = 30 * time.Second

// namesLoggedMax is how many candidates such a line names. Without --initial, every agent of the pool may be one.
const namesLoggedMax = 16

// logWaiting logs what this agent waits for: whenever the reason or the candidates change,
// and otherwise once per logEvery. Run calls it at least once per warnInterval, which bounds
// the delay.
//
// A change in an individual peer's reason for refusing causes no new line, because those
// reasons change constantly.
func (b *Bootstrap) logWaiting(v snapshot) {
	b.mu.Lock()
	n, decided := b.note, b.rec.Cluster != ""
	b.mu.Unlock()
	seen := names(v.candidates[:min(len(v.candidates), namesLoggedMax)])
	now := fmt.Sprintf("%s %d %q", n.doing, len(v.candidates), seen)
	if decided || n.doing == "" || now == b.logged && time.Since(b.loggedAt) < logEvery {
		return
	}
	b.logged, b.loggedAt = now, time.Now()
	attrs := []any{"have", len(v.candidates), "want", b.cfg.Expect, "seen", seen}
	if n.detail == "" && len(n.of) > 0 {
		attrs = append(attrs, "of", n.of)
	}
	if b.cfg.JoinOnly {
		attrs = append(attrs, "join_only", true)
	}
	if why := b.settingsHints(v); len(why) > 0 {
		attrs = append(attrs, "hint", strings.Join(why, " "))
	}
	b.log.Info(n.doing, attrs...)
}
