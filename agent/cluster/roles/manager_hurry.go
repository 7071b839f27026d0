package roles

// Hurry makes Run check the members now, and not after its usual interval.
func (mgr *Manager) Hurry() {
	select {
	case mgr.wake <- struct{}{}:
	default:
	}
}
