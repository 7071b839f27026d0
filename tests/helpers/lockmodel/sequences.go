package lockmodel

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/raftlock/raftlock/fsm/command"
)

// done is a request that is over, and whose answer is not acknowledged.
type done struct {
	kind   string // acquire, open, resume, ttl, release
	result *command.Result
	gone   command.Gone
	lock   string
}

func (m *Model) ack(x *session, c *command.Command) {
	x.mark = max(x.mark, c.AckMark)
	for _, s := range c.AckAbove {
		if s > x.mark {
			x.acked[s] = true
		}
	}
	for s := range x.acked {
		if s <= x.mark {
			delete(x.acked, s)
		}
	}
	for s := range x.done {
		if s <= x.mark || x.acked[s] {
			delete(x.done, s)
		}
	}
}

func kindName(c *command.Command) string {
	switch c.Kind.(type) {
	case *command.Command_Acquire, *command.Command_Take, *command.Command_LongTake:
		return "acquire"
	case *command.Command_Resume:
		return "resume"
	case *command.Command_SetTtl:
		return "ttl"
	case *command.Command_Release:
		return "release"
	}
	return ""
}

// once returns the answer that the request got the first time, but with the TTL that is
// in force now.
func (x *session) once(d done) *command.Result {
	r := proto.CloneOf(d.result)
	if r.TtlNanos != 0 {
		r.TtlNanos = x.ttl
	}
	return r
}

// again answers a request whose sequence is not new (I5). It returns nil if the
// sequence is new.
func (m *Model) again(x *session, c *command.Command) *command.Result {
	if c.Seq == 0 {
		return nil
	}
	existing := x.claims[c.Seq]
	if existing != nil && kindName(c) == "acquire" {
		return okWith(m.standing(existing))
	}
	if c.Seq <= x.mark || x.acked[c.Seq] {
		return code(command.Code_CODE_STALE_SEQUENCE)
	}
	d, used := x.done[c.Seq]
	switch {
	case existing != nil, used && d.kind != kindName(c):
		return code(command.Code_CODE_USED_UP)
	case used && d.kind == "acquire":
		r := okWith(m.seqStanding(x, c.Seq))
		if d.gone == command.Gone_GONE_REFUSED {
			r.Code, r.Holder = command.Code_CODE_HELD, m.holder(d.lock)
		}
		return r
	case used:
		return x.once(d)
	}
	return nil
}

func (m *Model) seqStanding(x *session, seq uint64) *command.Standing {
	if c := x.claims[seq]; c != nil {
		return m.standing(c)
	}
	d, used := x.done[seq]
	if used || seq <= x.mark || x.acked[seq] {
		return &command.Standing{Seq: seq, State: command.Standing_STATE_GONE, Gone: d.gone, Lock: d.lock}
	}
	return &command.Standing{Seq: seq, State: command.Standing_STATE_UNSEEN}
}

func (m *Model) cancel(x *session, target uint64) *command.Result {
	d, used := x.done[target]
	if used && d.kind != "acquire" {
		return code(command.Code_CODE_USED_UP)
	}
	if c := x.claims[target]; c != nil {
		m.drop(c, command.Gone_GONE_CANCELLED, command.EndReason_END_REASON_CLOSED)
	} else if !used && target > x.mark && !x.acked[target] {
		x.done[target] = done{kind: "acquire", gone: command.Gone_GONE_CANCELLED}
	}
	return okWith(m.seqStanding(x, target))
}

func (m *Model) reconcile(x *session, from, next uint64, list []*command.Belief) *command.Result {
	named := map[uint64]uint64{}
	for _, b := range list {
		named[b.Seq] = b.Token
	}
	unnamed := slices.DeleteFunc(x.sorted(), func(c *claim) bool {
		token, isNamed := named[c.seq]
		return c.seq < from || c.seq >= next || isNamed && (token == 0 || c.named(token))
	})
	if refusal := m.removeAll(x, unnamed, command.Gone_GONE_UNNAMED); refusal != nil {
		return refusal
	}
	out := code(command.Code_CODE_OK)
	for _, b := range list {
		if d, used := x.done[b.Seq]; used && d.kind != "acquire" {
			out.Answered = append(out.Answered, &command.Answered{Seq: b.Seq, Result: x.once(d)})
			continue
		}
		st := m.seqStanding(x, b.Seq)
		if st.State == command.Standing_STATE_UNSEEN && b.Token != 0 {
			st.State = command.Standing_STATE_GONE
		}
		out.Standings = append(out.Standings, st)
	}
	return out
}
