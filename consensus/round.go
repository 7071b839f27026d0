package consensus

import (
	"errors"
	"fmt"
	"time"

	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
)

const (
	entryCommandsMax = command.EntryCommandsMax
	// entryBytesMax is the space for commands in an entry. 64 bytes are left for the
	// entry's own fields.
	entryBytesMax = command.EntryBytesMax - 64
)

// round commits one batch of proposals as one log entry, and answers each of them. An error ends
// the leadership.
func (l *Leadership) round(batch []queued) error {
	batch = l.admit(batch)
	if len(batch) == 0 {
		return nil
	}
	commands := make([]*command.Command, len(batch))
	for i, q := range batch {
		commands[i] = q.Command
	}
	trace := l.node.beginTrace(batch)
	out, err := l.node.apply(l, commands)
	l.node.endTrace(trace, batch, l.term, out.Index)
	if err != nil {
		outcome := ErrNotLeading
		if errors.Is(err, ErrUnknown) {
			outcome = ErrUnknown
		}
		for _, q := range batch {
			q.Done(nil, outcome)
		}
		return err
	}
	for i, q := range batch {
		for _, e := range out.Events[i] {
			l.leader.Event(e)
		}
		q.Done(out.Results[i], nil)
	}
	l.measure(batch)
	return nil
}

// measure reports how long the commands of an applied round took. The time that they
// waited for the round is included.
func (l *Leadership) measure(batch []queued) {
	metrics := l.node.cfg.Metrics
	if metrics == nil {
		return
	}
	now := time.Now()
	for _, q := range batch {
		metrics.Committed(now.Sub(q.at))
	}
}

// admit answers the proposals that need no entry in the log, and returns the others.
func (l *Leadership) admit(batch []queued) []queued {
	answers := make([]*command.Result, len(batch))
	l.node.machine.inspect(func(s *fsm.State) {
		touched := make(map[string]bool, len(batch))
		for i, q := range batch {
			if q.Check != nil {
				if answers[i] = q.Check(s); answers[i] != nil {
					continue
				}
			}
			if answers[i] = l.answerWithoutEntry(q.Command, s, touched); answers[i] == nil {
				touched[sessionOf(q.Command)] = true
			}
		}
	})
	var rest []queued
	for i, q := range batch {
		if answers[i] == nil {
			rest = append(rest, q)
			continue
		}
		q.Done(answers[i], nil)
	}
	return rest
}

// answerWithoutEntry returns the answer to a command that needs no entry in the log, or
// nil. touched has the sessions that earlier commands of this round are about.
func (l *Leadership) answerWithoutEntry(c *command.Command, s *fsm.State, touched map[string]bool) *command.Result {
	// A replica that runs an older version would treat this command as a no-op, and the
	// replicas would differ.
	if v := command.KindVersion(c); v > s.Version() {
		return &command.Result{
			Code:   command.Code_CODE_UNKNOWN_KIND,
			Detail: fmt.Sprintf("needs cluster version %d, this cluster has %d", v, s.Version()),
		}
	}
	return l.leader.Admit(c, s, touched[sessionOf(c)])
}

// sessionOf returns a map key for the session that a command is about. All commands without a
// session share one key.
func sessionOf(c *command.Command) string {
	owner, lock := plainNames(c)
	if owner == "" && lock == "" {
		return string(c.GetSession())
	}
	id := command.PlainID(owner, lock)
	return string(id[:])
}

func plainNames(c *command.Command) (owner, lock string) {
	if p := command.PlainAcquireOf(c); p != nil {
		return p.GetOwner(), p.GetLock()
	}
	switch k := c.GetKind().(type) {
	case *command.Command_PlainRenew:
		return k.PlainRenew.GetOwner(), k.PlainRenew.GetLock()
	case *command.Command_PlainRelease:
		return k.PlainRelease.GetOwner(), k.PlainRelease.GetLock()
	case *command.Command_PlainCancel:
		return k.PlainCancel.GetOwner(), k.PlainCancel.GetLock()
	}
	return "", ""
}
