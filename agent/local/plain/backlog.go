package plain

// New acquires wait here until the link's window has room for them (design section 7). All other requests overtake
// them. The Client's mutex guards all of this.

import (
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/link/linkpb"
)

// Backlog returns how many acquires wait in this agent, because the leader is busy.
func (c *Client) Backlog() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.up == nil {
		return 0
	}
	return c.backlog.Len()
}

// sendFirst sends a call now, or when its turn comes.
func (c *Client) sendFirst(x *call) {
	if !x.isNew {
		c.send(x)
		return
	}
	x.place = c.backlog.Push(command.PlainAcquireOf(x.cmd).Lock, x)
	c.sendBacklog()
}

// sendBacklog sends acquires while the window has room.
func (c *Client) sendBacklog() {
	for c.up != nil && c.backlog.Len() > 0 && c.window.HasRoom() {
		x := c.backlog.Pop(nil)
		x.place, x.inWindowOf = nil, c.up
		c.window.Sent()
		c.send(x)
	}
}

// leaveWindow tells the window of the answer to x.
func (c *Client) leaveWindow(x *call, f *linkpb.Proposed) {
	switch {
	case x.inWindowOf != c.up:
	case f.Result.GetCode() == command.Code_CODE_OK, f.Result.GetCode() == command.Code_CODE_HELD:
		c.window.Committed(c.cfg.Clock()-x.first, c.backlog.Len() > 0)
	default:
		c.window.Refused()
	}
	x.inWindowOf = nil
}

// gaveUp notes that the caller of x has left before the answer came.
func (c *Client) gaveUp(x *call) {
	if x.place != nil {
		c.backlog.Remove(x.place)
		x.place = nil
	}
	if x.isNew {
		c.backlog.GaveUp()
		c.window.GaveUp(c.cfg.Clock() - x.asked)
	}
}
