package sim

import "time"

// trail, if not nil, is called for everything that happens in a world, in order: each
// message, each note in the history, each applied entry and each write to a disk. If the
// trails of two runs are equal, the runs were the same. World.mu is held during the call.
type trail func(at time.Duration, what string, words []string)

func (t trail) step(at time.Duration, what string, words ...string) {
	if t != nil {
		t(at, what, words)
	}
}
