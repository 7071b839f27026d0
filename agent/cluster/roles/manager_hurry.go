package roles

import "github.com/raftlock/raftlock/internal/sleep"

// Hurry makes Run check the members now, and not after its usual interval.
func (mgr *Manager) Hurry() {
	sleep.Wake(mgr.wake)
}
