package membership

import (
	"fmt"
	"strings"
	"time"
)

// logEvery is how long the agent waits before it logs the same line again about what it
// waits for.
const logEvery = 30 * time.Second

// logWaiting logs what this agent waits for. It does so when that has changed, or the
// candidates in the view have, and otherwise once in logEvery, because an agent that
// waits forever must not be silent. Run calls logWaiting at least once in warnInterval, so a
// repeated line is late by no more than that.
//
// The reasons why single peers have not promised are not compared. They change all the
// time, and that is not worth a new line.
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
	if why := b.misnamed(v); len(why) > 0 {
		attrs = append(attrs, "hint", strings.Join(why, " "))
	}
	b.log.Info(n.doing, attrs...)
}
