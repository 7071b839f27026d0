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

// timeoutTicks is the number of ticks in which ApplyTimeout is counted. If the process is stopped
// (SIGSTOP) for a minute, that counts as one tick only, because its disk writes could make no
// progress in that minute either.
const timeoutTicks = 10

// errTooSlow is the ErrUnknown of a round that got no answer in time (see applyOnce).
var errTooSlow = fmt.Errorf("%w: no answer in time", ErrUnknown)

// apply puts the commands into the log as one entry of the leadership's term, and waits
// until the entry is applied here. Its error says what is known about the outcome. After
// ErrNotLeading, and after an error that was also passed to Fatal, the commands were
// certainly not applied. After ErrUnknown, and so after errTooSlow, they may have been
// applied.
func (n *Node) apply(l *Leadership, commands []*command.Command) (fsm.Outcome, error) {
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
	n.traced.Load().watch(data)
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
		// The entry got into the log under another term, so it had no effect.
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
		// The 0 means that raft has no timeout for accepting the entry. raft takes no entry while
		// it waits for its disk. With a timeout, that would look like a refusal, although the node
		// still leads.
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
			// A raft that was deposed answers the entry too, but maybe later. Goroutines
			// that wait for Leadership.Done need not wait for that answer.
			if !n.leads(l.term) {
				l.cancel()
			}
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
