//go:build stepwise

package plain

import "github.com/raftlock/raftlock/fsm/command"

// StepwiseCall is a Propose that does not wait, for tests/sim/promise.
type StepwiseCall struct {
	client *Client
	call   *call
}

// Start sends a command.
func (c *Client) Start(cmd *command.Command) *StepwiseCall {
	x := &call{cmd: cmd}
	if err := c.start(x); err != nil {
		panic(err)
	}
	return &StepwiseCall{c, x}
}

// Reply returns the answer, if the call is done. Its Result is nil after an error.
func (s *StepwiseCall) Reply() (r Reply, done bool) {
	_, open := s.client.calls[s.call]
	return s.call.reply(), !open
}

// GiveUp is the end of the caller's context.
func (s *StepwiseCall) GiveUp() { s.client.withdraw(s.call) }
