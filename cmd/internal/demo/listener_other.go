//go:build !linux

package demo

// listenerPID needs Linux, as the demo does.
func listenerPID(string) int { return 0 }
