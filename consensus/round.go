package consensus

import (
	"errors"
	"fmt"
	"slices"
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

// round commits one batch of proposals as one log entry.
type round struct {
	batch []queued
	times *entryTimes
	done  chan struct{} // closed when out and err are set
	out   fsm.Outcome
	err   error
}

// begin starts a round with a batch that was admitted.
func (l *Leadership) begin(batch []queued) {
	commands := make([]*command.Command, len(batch))
	for i, q := range batch {
		commands[i] = q.Command
	}
	r := &round{batch: batch, times: newEntryTimes(), done: make(chan struct{})}
	l.flights = append(l.flights, r)
	l.replicate(r, commands)
}

// throughRaft commits a round's commands. Among near voters no round overlaps with it, so it waits for
// the commit instead of starting a goroutine.
func (l *Leadership) throughRaft(r *round, commands []*command.Command) {
	commit := func() {
		defer close(r.done)
		r.out, r.err = l.node.applyTimed(l, commands, r.times)
	}
	if l.Far() {
		go commit() // finish waits for it
	} else {
		commit()
	}
}

// finish waits for the oldest round in flight, and answers its proposals. If it has failed, so do all
// later ones, and the error ends the leadership.
func (l *Leadership) finish() error {
	r := l.awaitOldest()
	if r.err == nil {
		l.commitTime = time.Since(r.times.begun)
		l.replication = [2]time.Duration{l.replication[1], r.times.replication()}
		l.answer(r)
	} else if errors.Is(r.err, ErrUnknown) {
		r.fail(ErrUnknown)
	} else {
		r.fail(ErrNotLeading)
	}
	if r.err != nil {
		close(l.failed)
		// A later round may be applied. But its results would come without the failed round's events.
		for len(l.flights) > 0 {
			l.awaitOldest().fail(ErrUnknown)
		}
	}
	if len(l.flights) == 0 {
		<-l.turn
	}
	return r.err
}

func (l *Leadership) awaitOldest() *round {
	r := l.flights[0]
	l.flights = slices.Delete(l.flights, 0, 1)
	<-r.done
	r.times.trace(r.batch, l.term, r.out.Index)
	return r
}

func (l *Leadership) answer(r *round) {
	for i, q := range r.batch {
		for _, e := range r.out.Events[i] {
			l.leader.Event(e)
		}
		q.Done(r.out.Results[i], nil)
	}
	l.measure(r.batch)
}

func (r *round) fail(err error) {
	for _, q := range r.batch {
		q.Done(nil, err)
	}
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

// admit answers the proposals that need no entry in the log, and returns the others. No round may
// be in flight.
func (l *Leadership) admit(batch []queued) []queued {
	if len(batch) == 0 {
		return nil
	}
	answers := make([]*command.Result, len(batch))
	l.node.machine.inspect(func(s *fsm.State) {
		touched := make(map[string]bool, len(batch))
		for i, q := range batch {
			q.prepare(s)
			if answers[i] = q.check(s); answers[i] == nil {
				answers[i] = l.judge(q.Command, s, touched)
			}
		}
	})
	return answerSome(batch, answers)
}

// answerSome answers the proposals that have an answer, and returns the others.
func answerSome(batch []queued, answers []*command.Result) (rest []queued) {
	for i, q := range batch {
		if answers[i] == nil {
			rest = append(rest, q)
			continue
		}
		q.Done(answers[i], nil)
	}
	return rest
}

// judge returns the answer to a command that needs no entry in the log. Otherwise it returns nil, and
// adds the command's session to touched: the sessions of earlier commands that s may lack.
func (l *Leadership) judge(c *command.Command, s *fsm.State, touched map[string]bool) *command.Result {
	// A replica that runs an older version would treat this command as a no-op, and the
	// replicas would differ.
	if v := command.KindVersion(c); v > s.Version() {
		return &command.Result{
			Code:   command.Code_CODE_UNKNOWN_KIND,
			Detail: fmt.Sprintf("needs cluster version %d, this cluster has %d", v, s.Version()),
		}
	}
	session := sessionOf(c)
	answer := l.leader.Admit(c, s, touched[session])
	if answer == nil {
		touched[session] = true
	}
	return answer
}

// sessionOf returns a map key for the session that a command is about. All commands without a
// session share one key.
func sessionOf(c *command.Command) string {
	if command.KindOf(c).About != command.AboutPlain {
		return string(c.GetSession())
	}
	id := command.PlainID(command.OwnerOf(c), command.LockOf(c))
	return string(id[:])
}
