package session

// After a failover, every session must be reconciled before it is renewed, and the link has one queue. So the
// reconciles go in waves, the smallest first, and a heartbeat is answered between two waves.

import (
	"cmp"
	"slices"

	"github.com/raftlock/raftlock/fsm/command"
)

// How many locks one wave may name. A reconcile is never split: a later wave may exceed its limit with its last
// reconcile, and the first wave only with a single one.
const (
	waveFirst = 2 * command.PageNamedMax
	waveLater = command.WaitsAndHoldsMax / 2
)

// waves paces the reconciles of one link. The zero value is the first wave.
type waves struct {
	later      bool // the first wave is over
	named      int  // the locks in the lists of this wave
	begun      bool // this wave has a list
	unanswered int  // commands of reconciles
	// endsWith is the first heartbeat after the answers to this wave, or 0 until they have come.
	endsWith uint64
	waiting  bool // a session waits for the next wave
}

// waitsForWave reports whether the list of s must wait for the next wave. If so, it schedules a sync for then.
func (s *session) waitsForWave() bool {
	h, w := s.host, &s.host.up.waves
	if len(h.sessions) == 1 || !w.begun || w.named+len(s.entries) <= waveFirst || w.later && w.named < waveLater {
		return false
	}
	s.resync.park()
	w.waiting = true
	if w.endsWith > h.beatNo {
		h.beatSoon = true
		h.cfg.Wake()
	}
	return true
}

// sent counts a list of n locks, in this many commands.
func (w *waves) sent(n, commands int) {
	w.named, w.begun, w.unanswered = w.named+n, true, w.unanswered+commands
}

// answered counts the answer to one of those commands.
func (w *waves) answered(lastBeat uint64) {
	if w.unanswered--; w.unanswered == 0 && w.endsWith == 0 {
		w.endsWith = lastBeat + 1
	}
}

// beatAnswered reports whether a wave has ended for which sessions have waited.
func (w *waves) beatAnswered(number uint64) (wake bool) {
	if w.endsWith == 0 || number < w.endsWith {
		return false
	}
	wake = w.waiting
	*w = waves{later: true, unanswered: w.unanswered}
	return wake
}

// syncAll syncs sessions, the smallest first.
func syncAll(sessions []*session) {
	slices.SortFunc(sessions, func(a, b *session) int { return cmp.Compare(len(a.entries), len(b.entries)) })
	for _, s := range sessions {
		s.sync()
	}
}
