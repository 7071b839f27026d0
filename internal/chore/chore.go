// Package chore aligns the periodic checks of an idle agent. Waking up costs more CPU time than any of
// these checks, so they all run together, at whole seconds after the start of the process.
package chore

import "time"

var start = time.Now()

// After is like time.After for a whole number of seconds, but may be up to a second early. A loop that
// calls After on each iteration runs once every d.
func After(d time.Duration) <-chan time.Time {
	return time.After(until(d, time.Since(start)))
}

// until returns d, shortened to end on a whole second of the process's age. A negative age, which occurs on
// a test's virtual clock, counts as 0 to keep the test deterministic.
func until(d, age time.Duration) time.Duration { return d - max(age, 0)%time.Second }
