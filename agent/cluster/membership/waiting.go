package membership

import (
	"fmt"
	"strings"
	"time"
)

// logEvery is the interval between repeats of an unchanged "waiting" log line.
const logEvery = 30 * time.Second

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
	seen := names(v.candidates)
	now := fmt.Sprintf("%s %q", n.doing, seen)
	if decided || n.doing == "" || now == b.logged && time.Since(b.loggedAt) < logEvery {
		return
	}
	b.logged, b.loggedAt = now, time.Now()
	attrs := []any{"have", len(seen), "want", b.cfg.Expect, "seen", seen}
	if n.detail == "" && len(n.of) > 0 {
		attrs = append(attrs, "of", n.of)
	}
	if why := b.settingsHints(v); len(why) > 0 {
		attrs = append(attrs, "hint", strings.Join(why, " "))
	}
	b.log.Info(n.doing, attrs...)
}
