package consensus

import (
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
)

// retryPause is the pause after a leadership, before the next one may begin.
const retryPause = 20 * time.Millisecond

// lead runs one leadership after another. It is the only goroutine that calls Lead and Leader.
func (n *Node) lead() {
	var givenUp uint64 // the last term that this node gave up: it does not lead in that term again
	for {
		n.answerProbe()
		term, ok := n.leading()
		if ok && term != givenUp {
			if n.leadTerm(term) {
				givenUp = term
			}
			// The leadership has ended, but raft may still say that this node leads. The
			// pause keeps this from becoming a busy loop.
			if n.pause(retryPause) {
				continue
			}
			return
		}
		select {
		case <-n.closing:
			return
		case <-n.changed:
		case <-n.probes:
		}
	}
}

// leading returns the current term, and whether this node leads in it. The term is read both before
// and after the state, to detect a term change in between.
func (n *Node) leading() (uint64, bool) {
	term := n.raft.CurrentTerm()
	return term, n.leads(term)
}

func (n *Node) leads(term uint64) bool {
	return n.raft.Failed() == nil && n.raft.State() == raft.Leader && n.raft.CurrentTerm() == term
}

// leadTerm runs one leadership until it ends. It returns true if this node gave up the
// term and must not lead in it again.
func (n *Node) leadTerm(term uint64) (gaveUp bool) {
	l := newLeadership(n, term)
	out, err := n.apply(l, []*command.Command{n.establish()})
	if err == nil && out.Results[0].GetCode() == command.Code_CODE_WRONG_CLUSTER {
		err = fmt.Errorf("%w: %s", ErrWrongCluster, out.Results[0].GetDetail())
		n.fatal(err)
	}
	if err == nil {
		err = n.jumpTokens(l)
	}
	if err != nil {
		l.end()
		return n.leadershipEnded(term, err)
	}
	n.log.Info("became leader", "term", term)
	n.machine.inspect(func(s *fsm.State) { l.leader = n.cfg.Lead(l, s) })
	n.current.Store(l)

	err = l.rounds()

	n.current.Store(nil)
	for _, q := range l.end() {
		q.Done(nil, ErrNotLeading)
	}
	l.leader.Deposed()
	n.log.Info("no longer leader", "term", term, "reason", err)
	return n.leadershipEnded(term, err)
}

func (n *Node) establish() *command.Command {
	return &command.Command{Kind: &command.Command_Establish{Establish: &command.Establish{
		ClusterId: n.cfg.ClusterID,
		ServerId:  string(n.cfg.ServerID),
	}}}
}

// rounds commits batches of proposals until the leadership ends, and returns why it ended.
func (l *Leadership) rounds() error {
	n := l.node
	for {
		select {
		case <-n.closing:
			return ErrClosed
		default:
		}
		n.answerProbe()
		if !n.leads(l.term) {
			return ErrNotLeading
		}
		if !l.waitForUrgent() {
			continue
		}
		if took, err := l.commitBatch(); err != nil {
			return err
		} else if took {
			continue
		}
		select {
		case <-l.wake:
		case <-n.changed:
		case <-n.probes:
		case <-n.closing:
		}
	}
}

// commitBatch commits the next batch. It returns false if there is none.
func (l *Leadership) commitBatch() (took bool, err error) {
	l.turn <- struct{}{}
	defer func() { <-l.turn }()
	batch := l.take()
	if len(batch) == 0 {
		return false, nil
	}
	return true, l.round(batch)
}
