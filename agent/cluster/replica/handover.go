package replica

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/raftlock/raftlock/agent/cluster/succession"
	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/internal/sleep"
	"github.com/raftlock/raftlock/internal/telemetry/key"
)

// retryPause is the moment that Raft needs after a failed transfer, before it accepts the next.
const retryPause = 20 * time.Millisecond

// errHangs: see succession.History.Failures.
var errHangs = errors.New("it has not caught up since the last attempt to hand over to it")

// HandOver transfers leadership to another voter, if this agent leads, so that stopping the
// agent causes no election timeout. The agent keeps serving meanwhile.
func (s *Server) HandOver(ctx context.Context) error {
	l := s.leadingNow()
	if l == nil {
		return nil
	}
	return l.handOverToAny(ctx, succession.Stop)
}

// handOverToAny hands over to the best of all other voters.
func (l *leading) handOverToAny(ctx context.Context, why succession.Reason) error {
	_, others := l.voters(l.members())
	if err := l.handOver(ctx, why, others); err != nil && l.server.leadingNow() == l {
		return err
	}
	return nil
}

// handOver makes the best of these voters the leader. Every hand-over goes through it. If it fails,
// this server goes on leading.
//
// Raft's own choice would be the server with the longest log, even if that has been down for a minute.
// A transfer to such a server blocks every log entry for a second, and then fails.
func (l *leading) handOver(ctx context.Context, why succession.Reason, voters []succession.Voter) error {
	for retries := len(voters); ; retries-- {
		for i, v := range voters {
			voters[i].Failures, voters[i].Hangs = l.failures(v)
		}
		to, err := l.server.choose(ctx, why, voters)
		if err != nil {
			return err
		}
		if err = l.transfer(ctx, why, to); err == nil {
			return nil
		}
		if why.Retry() != succession.AtOnce || retries == 0 || !sleep.For(ctx, retryPause) || l.server.leadingNow() != l {
			return fmt.Errorf("%s did not take over (%w)", to.Name, err)
		}
	}
}

// transfer makes one attempt, and records it.
func (l *leading) transfer(ctx context.Context, why succession.Reason, to succession.Voter) error {
	select {
	case l.turn <- struct{}{}:
		defer func() { <-l.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if _, hangs := l.failures(to); hangs {
		return errHangs
	}
	s := l.server
	s.cfg.Consensus.Log.Info("handing the leadership over", "to", to.Address, key.Reason, why.String())
	s.history.Tries(why, to, s.cfg.Clock())
	err := l.leadership.Transfer(ctx, serverOf(to))
	if err != nil && s.leadingNow() == l {
		s.history.Failed(to.ID, l.leadership.Node().LastIndex())
	}
	return err
}

func (l *leading) failures(v succession.Voter) (count int, hangs bool) {
	return l.server.history.Failures(v.ID, l.leadership.Contact(consensus.ServerID(v.ID)).Has)
}
