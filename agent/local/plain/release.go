package plain

// A late release must not end a hold that was promised after its caller gave up. The token of an
// exclusive hold or a permit rules that out. But a release may have no token, all who share a lock have the
// same, and before cluster version 5 an owner's second acquire gets the first one's. So each release carries
// a log index from before its caller gave up. Unless the token is enough, the leader refuses the release if
// the owner has taken or renewed the lock since (design section 6).

import (
	"context"
	"errors"

	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
)

// ErrAbandoned means that a release was dropped, because its caller has gone and may have taken the
// lock again. It is joined with ErrUnknown.
var ErrAbandoned = errors.New("the caller of the release has gone")

// Releaser describes the caller of a release.
type Releaser struct {
	// Departure reports whether the caller has gone, and a Position from before it went, or 0. It is
	// called with the Client's mutex held. If it is nil, only the end of the context stops the release.
	Departure func() (after uint64, gone bool)
	// NoToken is true if the caller named no token, and the agent has looked it up.
	NoToken bool
	// Exited is true if the lock is released because the process for which it was held has exited.
	Exited bool
}

func (r Releaser) departure() (after uint64, gone bool) {
	if r.Departure == nil {
		return 0, false
	}
	return r.Departure()
}

// Release is like Propose, for a release whose caller may leave before the answer.
func (c *Client) Release(ctx context.Context, r *command.PlainRelease, by Releaser) (Reply, error) {
	return c.propose(ctx, &call{cmd: &command.Command{Kind: &command.Command_PlainRelease{PlainRelease: r}}, by: by})
}

// Position returns the lowest log index that a request from now on can get. It never falls.
func (c *Client) Position() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.applied + 1
}

// stampRelease sets the index that a release carries. It returns false if the release must not be
// sent. The caller holds mu, so c.applied is older than the next request of a caller that is still there.
func (c *Client) stampRelease(x *call) bool {
	after, gone := x.by.departure()
	switch {
	case !gone:
		if !x.delivery.MaybeApplied() {
			x.since = c.applied
		}
		return true
	case x.delivery.MaybeApplied(), after <= c.appliedBeforeLink:
		// A new leader does not know what was renewed before its time, so only the token can decide.
		x.unsure = true
		return !x.by.NoToken
	case x.by.NoToken && !c.heldBefore(x.cmd.GetPlainRelease(), after):
		return false // the token may be that of the owner's next grant
	}
	x.since = after - 1
	return true
}

// heldBefore reports whether this agent knows that a release's hold is older than a Position.
func (c *Client) heldBefore(r *command.PlainRelease, position uint64) bool {
	h := c.holds.held[fsm.PlainID(r.Owner, r.Lock)]
	return h.token == r.Token && h.applied != 0 && h.applied < position
}

// releaseSuperseded handles the leader's answer that the hold is newer than the release's index. If
// this was the first send and the caller still waits, the release is meant for the current hold, and
// is sent again with a newer index.
func (c *Client) releaseSuperseded(x *call) {
	_, waits := c.calls[x]
	switch _, gone := x.by.departure(); {
	case gone:
		c.abandon(x)
	case !x.delivery.Repeated() && waits:
		x.delivery.NotApplied()
		c.send(x)
	default:
		x.err = ErrUnknown
		c.finish(x)
	}
}

func (c *Client) abandon(x *call) {
	x.err = errors.Join(ErrUnknown, ErrAbandoned)
	c.finish(x)
}
