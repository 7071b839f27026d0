package consensus

import (
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"

	"github.com/raftlock/raftlock/consensus/hraft"
	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
)

// timeoutTicks is the number of ticks into which ApplyTimeout is divided. Counting ticks keeps a
// process pause (SIGSTOP) from looking like a hung disk: a pause of any length is one tick.
const timeoutTicks = 10

// errTooSlow means that Raft did not commit and apply an entry in time. It wraps ErrUnknown.
var errTooSlow = fmt.Errorf("%w: timed out waiting for Raft to commit the entry", ErrUnknown)

// apply writes the commands to the log as one entry, and waits until this node has applied it.
// After ErrNotLeading, or an error that was also passed to Fatal, the commands were not applied.
// After ErrUnknown (which includes errTooSlow), they may have been.
func (n *Node) apply(l *Leadership, commands []*command.Command) (fsm.Outcome, error) {
	return n.applyTimed(l, commands, newEntryTimes())
}

// applyTimed is apply, and records the entry's progress in times.
func (n *Node) applyTimed(l *Leadership, commands []*command.Command, times *entryTimes) (fsm.Outcome, error) {
	entry := &command.Entry{
		Format:    command.FormatEntry,
		Term:      l.term,
		WallNanos: n.cfg.Wall().UnixNano(),
		Commands:  commands,
	}
	data, err := proto.Marshal(entry)
	if err != nil {
		return fsm.Outcome{}, fmt.Errorf("%w: entry cannot be encoded: %w", ErrNotLeading, err)
	}
	defer n.timed.watch(data, times)()
	answer, err := n.raft.DuringTransfers(
		func() (any, error) { return n.applyOnce(l, data) },
		func(pause time.Duration) bool { return n.leads(l.term) && n.pause(pause) })
	if errors.Is(err, hraft.ErrTransferStuck) {
		n.fatal(err)
		return fsm.Outcome{}, err
	}
	return outcomeOf(answer, err, len(commands))
}

// outcomeOf translates raft's answer for an entry into the outcome of the entry's
// commands.
func outcomeOf(answer any, err error, commands int) (fsm.Outcome, error) {
	switch {
	case err == nil:
	case errors.Is(err, errTooSlow):
		return fsm.Outcome{}, err
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress):
		// raft refused the entry before it had an index in the log.
		return fsm.Outcome{}, ErrNotLeading
	default:
		// The leadership was lost, raft was shut down or a write failed. The entry may be
		// in the log of some server.
		return fsm.Outcome{}, fmt.Errorf("%w: %w", ErrUnknown, err)
	}
	out, ok := answer.(fsm.Outcome)
	if ok && out.Void {
		// The entry was appended in a different term than it was proposed in, so it had no effect.
		return fsm.Outcome{}, ErrNotLeading
	}
	if !ok || len(out.Results) != commands || len(out.Events) != commands {
		panic(fmt.Sprintf("state machine answered %d commands with %+v", commands, answer))
	}
	return out, nil
}

// applyOnce gives the entry to raft and waits for the answer, for at most ApplyTimeout.
// Once the node closes, it waits only for one more HeartbeatTimeout.
func (n *Node) applyOnce(l *Leadership, data []byte) (any, error) {
	type answer struct {
		value any
		err   error
	}
	answers := make(chan answer, 1)
	stop := make(chan struct{})
	defer close(stop)
	if !n.spawn(func() {
		n.raft.AwaitRoom(stop)
		// 0 disables raft's enqueue timeout. raft accepts no entry while it waits for its disk, so
		// with a timeout a slow disk would look like lost leadership.
		f := n.raft.Apply(data, 0)
		if err := hraft.Wait(f, stop); err != nil {
			answers <- answer{err: err}
			return
		}
		answers <- answer{value: f.Response()}
	}) {
		return nil, raft.ErrNotLeader
	}
	ticker := time.NewTicker(n.cfg.ApplyTimeout / timeoutTicks)
	defer ticker.Stop()
	closing, left := n.closing, timeoutTicks
	for {
		select {
		case a := <-answers:
			return a.value, a.err
		case <-n.changed:
			// If leadership is lost, close Leadership.Done now: raft may fail the entry only later.
			if !n.leads(l.term) {
				l.cancel()
			}
		case <-l.failed: // an earlier round, so a leader that hangs must give up now
			return nil, raft.ErrLeadershipLost
		case <-closing:
			closing, left = nil, 1
			ticker.Reset(n.cfg.HeartbeatTimeout)
		case <-ticker.C:
			if left--; left == 0 {
				return nil, errTooSlow
			}
		}
	}
}
