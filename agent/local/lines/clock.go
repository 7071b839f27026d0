package lines

import (
	"math"
	"time"

	"github.com/raftlock/raftlock/fsm/command"
)

// Factors for converting a duration between the agent's clock and the client's. Each clock may
// drift by 1%, so their ratio lies between 0.99/1.01 and 1.01/0.99.
const (
	shorter = 0.98
	longer  = 1.03
)

// reading pairs the client's clock (in milliseconds) when it sent a message with the agent's clock
// when the message was read. A delay in between only makes the conversions more conservative.
type reading struct {
	client float64
	agent  time.Duration
}

// notAfter converts a deadline from the agent's clock to the client's, erring on the early side.
func (r reading) notAfter(deadline time.Duration) int64 {
	return int64(math.Floor(r.client + shorter*float64(deadline-r.agent)/float64(time.Millisecond)))
}

// notBefore converts a deadline from the client's clock to the agent's, erring on the late side.
func (r reading) notBefore(until float64) time.Duration {
	left := min(max(until-r.client, 0)*float64(time.Millisecond), command.TTLNanosMax)
	return r.agent + time.Duration(longer*left)
}
