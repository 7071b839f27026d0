package lines

import (
	"math"
	"time"

	"github.com/raftlock/raftlock/fsm/command"
)

// Each of the two clocks may be 1% fast or slow. So a time on the agent's clock is at least
// 0.99/1.01 as long on the client's, and a time on the client's at most 1.01/0.99 as long here.
const (
	shorter = 0.98
	longer  = 1.03
)

// reading is what the client's clock showed when it sent a message, in milliseconds, and what the
// agent's showed when the message was read. Any delay between the two only makes both conversions
// more conservative.
type reading struct {
	client float64
	agent  time.Duration
}

// notAfter returns a time on the client's clock that does not come after the agent's deadline.
func (r reading) notAfter(deadline time.Duration) int64 {
	return int64(math.Floor(r.client + shorter*float64(deadline-r.agent)/float64(time.Millisecond)))
}

// notBefore returns a time on the agent's clock that does not come before the client's deadline.
func (r reading) notBefore(until float64) time.Duration {
	left := min(max(until-r.client, 0)*float64(time.Millisecond), command.TTLNanosMax)
	return r.agent + time.Duration(longer*left)
}
