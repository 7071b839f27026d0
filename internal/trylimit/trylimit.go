// Package trylimit says how long a try with a minimum time may wait for an agent and a leader. A try that
// comes after another host's minimum time has ended would run the same job again. It starts no goroutine.
package trylimit

import (
	"fmt"
	"time"
)

// shortest lets a try outlast a change of the leader.
const shortest = 5 * time.Second

// Of returns the limit of a try with this minimum time, which must be positive.
func Of(atLeast time.Duration) time.Duration { return max(atLeast/2, shortest) }

// Explain adds the limit to the error of a try that has reached it.
func Explain(err error, atLeast time.Duration) error {
	return fmt.Errorf("%w (a try with a minimum time of %v gives up after %v)", err, atLeast, Of(atLeast))
}
