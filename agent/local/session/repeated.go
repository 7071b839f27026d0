package session

import (
	"cmp"
	"maps"
	"slices"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/internal/telemetry/measure"
)

// repeatedKey identifies a command that this agent retries until it is applied.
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

// repeatUntilApplied sends a command, and keeps it for retries until it is applied.
func (s *session) repeatUntilApplied(k repeatedKey, c *command.Command) {
	if _, have := s.repeated[k]; have {
		return
	}
	s.repeated[k] = c
	if s.attached() {
		s.sendRepeated([]repeatedKey{k})
	}
}

// sendRepeated sends the retried commands with these keys. It returns false if too many requests
// are in flight; the remaining commands are then sent later.
func (s *session) sendRepeated(keys []repeatedKey) bool {
	for _, k := range keys {
		if s.mayEnd(k) && s.cancelling() {
			s.endDeferred = true
			continue
		}
		if !s.linkHasRoom() {
			return false
		}
		s.proposeRepeated(k)
	}
	return true
}

// sending identifies a retried command under one attachment. A resume voids the copies that were
// sent before it and are not applied yet.
type sending struct {
	session    *session
	attachment uint64
	key        repeatedKey
}

// proposeRepeated sends a retried command. A conversion or join has only one copy in flight: the
// cluster does not remember its refusal, and could apply a second copy after the application was
// told of it. Copies on earlier links are applied before this one, or never.
func (s *session) proposeRepeated(k repeatedKey) {
	if k.kind == repeatConvert || k.kind == repeatJoin {
		this := sending{s, s.attachment.number, k}
		if _, inFlight := s.host.up.deciding[this]; inFlight {
			return
		}
		s.host.up.deciding[this] = struct{}{}
	}
	c := s.repeated[k]
	p := pending{what: proposeRepeated, repeated: k, command: c}
	if e := s.releases[k]; e != nil {
		p.trace = s.observe.sent(e)
	}
	s.propose(c, p)
}

// repeatedAnswered stops retrying a command once it is applied or its target no longer exists. A
// duplicate answer is ignored, because the key may belong to another command by then.
func (s *session) repeatedAnswered(k repeatedKey, c *command.Command, r *command.Result) {
	if c != s.repeated[k] {
		return
	}
	if r.Limit == command.Limit_LIMIT_ENDED {
		s.proposeRepeated(k) // one command frees only a limited number of locks
		return
	}
	// A cancel is over the limit only if the cluster has never seen its acquire, so it need not delay the end.
	final := k.kind == repeatJoin || k.kind == repeatConvert && r.Limit == command.Limit_LIMIT_TENANT_MEMORY || c.GetDescribe() != nil || k.kind == repeatCancel && s.endDeferred
	if r.Code == command.Code_CODE_LIMIT && !final {
		s.resync.schedule()
		return
	}
	if k.kind == repeatLeave && r.Code == command.Code_CODE_NO_PROCESS && s.joining(k.seq) {
		// The process's join was refused because of load and will be retried, so retry this removal
		// after the join.
		s.resync.schedule()
		return
	}
	delete(s.repeated, k)
	switch k.kind {
	case repeatJoin:
		s.joinAnswered(k.seq, r)
	case repeatCancel:
		if _, unasked := s.abandoned[k.seq]; !unasked {
			s.sendAnswer(measure.SessionAcquire, s.cancelled(k.seq))
		}
		delete(s.abandoned, k.seq)
		s.sendDeferredEnd()
	case repeatRelease:
		s.releaseApplied(k)
	case repeatConvert:
		s.converted(rpcOf(c), k.seq, r)
	case repeatEnd:
		s.forgetSession(api.Reason_REASON_OK)
	}
}

// repeatedKeys returns the keys of the commands that s retries. Ending the session sorts last,
// because no other command could be applied after it.
func (s *session) repeatedKeys() []repeatedKey {
	return slices.SortedFunc(maps.Keys(s.repeated), func(a, b repeatedKey) int {
		return cmp.Or(cmp.Compare(a.kind, b.kind), cmp.Compare(a.seq, b.seq), cmp.Compare(a.token, b.token))
	})
}
