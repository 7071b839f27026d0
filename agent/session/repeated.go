package session

import (
	"cmp"
	"maps"
	"slices"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
)

// repeatedKey names a command that this agent repeats until it is applied.
type repeatedKey struct {
	kind  repeatedKind
	seq   uint64
	token uint64
}

type repeatedKind uint8

const (
	repeatCancel repeatedKind = iota + 1
	repeatRelease
	repeatJoin
	repeatLeave
	repeatConvert
	repeatEnd
)

// repeatUntilApplied adds a command that is repeated until it is applied, and sends it.
func (s *session) repeatUntilApplied(k repeatedKey, c *command.Command) {
	if _, have := s.repeated[k]; have {
		return
	}
	s.repeated[k] = c
	if s.host.up != nil && s.attaching == nil && s.attachment != 0 {
		s.sendRepeated([]repeatedKey{k})
	}
}

// sendRepeated sends some of the commands that are repeated. It returns false if the link has no
// room for all of them. The rest is then sent later.
func (s *session) sendRepeated(keys []repeatedKey) bool {
	for _, k := range keys {
		if !s.linkHasRoom() {
			return false
		}
		s.proposeRepeated(k)
	}
	return true
}

func (s *session) proposeRepeated(k repeatedKey) {
	c := s.repeated[k]
	p := pending{what: proposeRepeated, repeated: k, command: c}
	if e := s.releases[k]; e != nil {
		p.trace = e.spans.Sent(s.host.up.Link)
	}
	s.propose(c, p)
}

// repeatedAnswered ends the repetition of a command: it was applied, or what it named does
// not exist any more. A command that was sent twice can have two answers. The second one is
// ignored: by then, the same key may belong to another command.
func (s *session) repeatedAnswered(k repeatedKey, c *command.Command, r *command.Result) {
	if c != s.repeated[k] {
		return
	}
	if r.Limit == command.Limit_LIMIT_ENDED {
		s.proposeRepeated(k) // one command frees only a limited number of locks
		return
	}
	if r.Code == command.Code_CODE_LIMIT && k.kind != repeatJoin {
		s.retry = true
		return
	}
	if k.kind == repeatLeave && r.Code == command.Code_CODE_NO_PROCESS && s.joining(k.seq) {
		// The join of this process was refused because of load, and is sent again. This
		// removal has to be sent again after it.
		s.retry = true
		return
	}
	delete(s.repeated, k)
	switch k.kind {
	case repeatJoin:
		s.joinAnswered(k.seq, r)
	case repeatCancel:
		s.sendAnswer(s.cancelled(k.seq))
	case repeatRelease:
		s.releaseApplied(k)
	case repeatConvert:
		s.converted(k.seq, r)
	case repeatEnd:
		s.forgetSession(api.Reason_REASON_OK)
	}
}

// repeatedKeys returns the keys of the commands that s repeats. The end of the session comes
// last, because after it the others could not be applied.
func (s *session) repeatedKeys() []repeatedKey {
	return slices.SortedFunc(maps.Keys(s.repeated), func(a, b repeatedKey) int {
		return cmp.Or(cmp.Compare(a.kind, b.kind), cmp.Compare(a.seq, b.seq), cmp.Compare(a.token, b.token))
	})
}
