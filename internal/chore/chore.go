// Package chore aligns the periodic checks of an idle agent. Waking up costs more CPU time than any of
// these checks, so they all run together, at whole seconds after the start of the process.
package chore

import "time"

var start = time.Now()

// After is like time.After for a whole number of seconds, but may be up to a second early. A loop that calls it again
// after each check runs once in every d.
func After(d time.Duration) <-chan time.Time {
	return time.After(until(d, time.Since(start)))
}

// until returns how long to wait in a process of this age. The age is negative on the virtual time of a test, which must
// not depend on the real clock.
func until(d, age time.Duration) time.Duration { return d - max(age, 0)%time.Second }
