//go:build !linux || portable

package listener

// PID returns 0, because only Linux tells it.
func PID(string) int { return 0 }
