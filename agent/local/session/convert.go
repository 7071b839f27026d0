package session

import (
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/raftlock/raftlock/agent/local/translate"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
)

// convert changes the mode, the metadata or the minimum time of a hold; it fills in the token of c.
// The command is retried until it is answered, because it may change the token and the application
// must learn the new one.
//
// If the application repeats an answered request after a reconnect, it gets the same answer again.
func (s *session) convert(hold, token, number uint64, c *command.Command) {
	refuse := func(why api.Reason, detail string) {
		s.sendConverted(rpcOf(c), &api.Converted{Hold: hold, Number: number, Reason: why, Detail: detail})
	}
	e := s.entries[hold]
	if e == nil || !e.inUse() || !e.isNamedBy(token) {
		refuse(api.Reason_REASON_NOT_HELD, "the lock is no longer held")
		return
	}
	if number != 0 && number == e.convertSeq && e.outcome != nil {
		s.sendOutcome(rpcOf(c), e)
		return
	}
	c.Session = s.id[:]
	setToken(c, e.token)
	if complaint := command.Valid(c); complaint != "" {
		refuse(api.Reason_REASON_INVALID, complaint)
		return
	}
	key := repeatedKey{kind: repeatConvert, seq: hold}
	other := s.repeated[key]
	if other != nil && !sameChange(other, c) {
		refuse(api.Reason_REASON_HELD, "another change of this lock is in progress; wait for its answer")
		return
	}
	if other == nil { // it is too late to refuse a change that is on its way
		if why, detail := s.claimMinimum(e, c); why != api.Reason_REASON_OK {
			refuse(why, detail)
			return
		}
	}
	e.convertSeq, e.outcome, e.newMinimum = number, nil, c.GetSetMinimum()
	s.repeatUntilApplied(key, c)
}

// sameChange reports whether two commands make the same change to a hold, ignoring their tokens.
func sameChange(a, b *command.Command) bool {
	a, b = proto.CloneOf(a), proto.CloneOf(b)
	setToken(a, 0)
	setToken(b, 0)
	return proto.Equal(a, b)
}

// setToken sets the token in a command that changes a hold.
func setToken(c *command.Command, token uint64) {
	switch k := c.Kind.(type) {
	case *command.Command_Convert:
		k.Convert.Token = token
	case *command.Command_Describe:
		k.Describe.Token = token
	case *command.Command_SetMinimum:
		k.SetMinimum.Token = token
	}
}

// converted handles the answer to a convert.
func (s *session) converted(rpc string, seq uint64, r *command.Result) {
	out := &api.Converted{Hold: seq, Reason: translate.Reason(r.Code), Detail: translate.Detail(r)}
	e := s.entries[seq]
	if e == nil {
		s.sendConverted(rpc, out)
		return
	}
	if len(r.Standings) == 1 {
		e.note(r.Standings[0])
	}
	if e.newMinimum != nil && r.Code == command.Code_CODE_OK {
		e.claim.MinimumChanged(e.token, time.Duration(e.newMinimum.LeastNanos), s.host.cfg.Clock())
	}
	out.Number, e.outcome = e.convertSeq, out
	s.sendOutcome(rpc, e)
}

// sendOutcome sends the result of a hold's last conversion, with its current status.
func (s *session) sendOutcome(rpc string, e *entry) {
	out := proto.CloneOf(e.outcome)
	out.Standing = statusOf(s, e, &command.Standing{State: command.Standing_STATE_HELD, Token: e.token})
	s.sendConverted(rpc, out)
}

func (s *session) sendConverted(rpc string, c *api.Converted) {
	s.host.observeReply(rpc, c.Reason)
	if s.stream != nil {
		s.stream.send(&api.SessionResponse{Response: &api.SessionResponse_Converted{Converted: c}})
	}
}
