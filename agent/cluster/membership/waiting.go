package membership

import (
	"fmt"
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
	doing, decided := b.doing, b.rec.Cluster != ""
	b.mu.Unlock()
	seen := names(v.candidates[:min(len(v.candidates), namesLoggedMax)])
	now := fmt.Sprintf("%s %d %q", doing.GetText(), len(v.candidates), seen)
	if decided || doing == nil || now == b.logged && time.Since(b.loggedAt) < logEvery {
		return
	}
	b.logged, b.loggedAt = now, time.Now()
	attrs := []any{"have", len(v.candidates), "want", b.cfg.Expect, "seen", seen}
	if b.cfg.JoinOnly {
		attrs = append(attrs, "join_only", true)
	}
	if doing.Cure != "" {
		attrs = append(attrs, "hint", doing.Cure)
	}
	b.log.Info(doing.Text, attrs...)
}
