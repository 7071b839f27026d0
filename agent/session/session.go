package session

import (
	"time"

	"github.com/raftlock/raftlock/agent/policy"
	"github.com/raftlock/raftlock/agent/uplink"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/api/reasons"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/telemetry/tracing"
)

// session is what this agent believes about one session. The Host's mutex guards it.
type session struct {
	host       *Host
	id         ID
	secretHash [32]byte
	// opener is the process that opened the session. Only the opener may resume it, and
	// the field keeps the opener after its exit. joined are the living processes that
	// joined, in the order in which they joined. For unwatched see Host.Unwatched.
	opener    *process
	joined    []*process
	unwatched []*command.Process

	// attachment is 0 until the first open or resume is answered.
	attachment uint64
	attaching  *command.Command // an open or resume not yet answered
	// attachSeq is the newest open or resume that was sent, and attachFirst is the time
	// at which it was sent first. If it is sent again, the cluster repeats its first
	// answer. The leader's deadline counts from that first time, so V must count from the
	// first sending.
	attachSeq   uint64
	attachFirst time.Duration
	// listed: this agent knows everything that the application believes. It is false if
	// an older start of this agent had the session. Then the holds are unknown until the
	// application sends its list.
	listed bool
	retry  bool // sync again at the next tick

	// inForce is the TTL that the cluster reported last. ttl is the TTL from which V is
	// computed: it is never longer than inForce, and never longer than a TTL that was
	// requested and not answered yet. nextTTL is a longer TTL that will replace ttl when
	// a beat with a number above nextTTLAfter is answered.
	inForce      time.Duration
	ttl          time.Duration
	nextTTL      time.Duration
	nextTTLAfter uint64
	deadline     time.Duration
	// earlierDeadline is the latest V that an older start of this agent may have told the
	// application. A hold that the application lists is not given back before that time.
	earlierDeadline time.Duration
	// attachDeadline is the V that follows from the time at which the resume was sent. It counts
	// only after a reconcile has told which holds are revoked. V of a revoked hold must
	// stay where it was at the revocation, and the agent that was told of the revocation
	// may not exist any more.
	attachDeadline time.Duration
	// soonest is a time before which no hold of the session passes its V. So most calls of
	// checkDeadlines need not look at the holds, of which there can be many.
	soonest time.Duration
	// revoked has the sequences of the revoked holds. Only they can pass their V before the
	// session's V.
	revoked map[uint64]struct{}

	// confirmed: the leader has confirmed the session on the current link. Beats with a
	// number above confirmedAfter speak for it.
	confirmed      bool
	confirmedAfter uint64

	// unbound: the session was bound to a stream, and that stream has ended.
	unbound bool

	entries map[uint64]*entry // by sequence
	// unreported are the entries that the cluster has granted and the application was not
	// told of yet; see reportHold.
	unreported map[uint64]*entry
	repeated   map[repeatedKey]*command.Command
	// releases has the spans and measurements of the application's releases in repeated.
	releases map[repeatedKey]*entry
	// denied has why the policy ended some waits, until their cancels are applied.
	denied map[uint64]string
	next   uint64 // the lowest sequence this agent has not seen used
	// ackMark and ackAbove are the answers that the application has acknowledged: all up
	// to ackMark, and the single ones in ackAbove. ackTold is the mark that was last sent
	// to the cluster, and ackAboveTold the number of single ones.
	ackMark, ackTold uint64
	ackAbove         []uint64
	ackAboveTold     int
	// reconcile has the sequences of the application's list while the cluster's answer to
	// that list is awaited; nil: no list waits. lists counts the lists.
	reconcile map[uint64]struct{}
	lists     int
	// longLists: the application can read and write lists of several messages. listPart is
	// what has arrived of such a list.
	longLists bool
	listPart  []*api.Belief

	// closed: the application asked for the end of the session.
	closed bool
	meter  meter

	stream *stream
	gone   chan struct{} // closed when the Host forgets the session
}

// entry is one sequence that is not finished: an unanswered request, a wait or
// a hold.
type entry struct {
	seq     uint64
	cmd     *command.Command // nil: known only from the application's list
	sent    int              // how often, under any attachment, on any link
	sentOn  *linkState       // the link it was sent on; nil: answered, or not sent
	listed  bool             // a hold that an older start of this agent reported
	acquire bool
	lock    string
	held    bool
	token   uint64
	former  uint64 // the token before the last convert; 0: there was none
	// change is the number of the last convert, and outcome its answer; nil: it has none yet.
	change  uint64
	outcome *api.Converted
	audited uint64 // the token in the audit log's line about the beginning of the hold
	mode    command.Mode
	permit  uint32
	// asked: somebody wants the lock. by and why say who and why; a revocation can have them
	// too.
	asked          bool
	by, why        string
	position       uint64
	answered       bool // the application was sent an Answer
	reported       bool // the application was told that it holds the lock
	revoked        bool
	frozenDeadline time.Duration // V of a revoked hold: beats do not move it
	lost           bool
	measured       measured
	claim          *policy.Claim // its place in the quotas; nil: it has none
	// recounts: a quota refuses it, unless a lock that counts has ended. It is not sent before that is known.
	awaitsRecount bool
	spans         *uplink.Spans // nil: the request is not recorded, or its hold was reported
	// releasing has the spans of the request that released the hold.
	releasing *uplink.Spans
}

// entriesMax returns how many entries s may have. It must be possible to compare them all
// with the application, and with the cluster. If the application writes its list in one
// message, this is also what one reconcile can name.
func (s *session) entriesMax() int {
	if s.longLists {
		return command.WaitsAndHoldsMax + unansweredMax
	}
	return command.NamedMax
}

func newSession(h *Host, id ID, opener *process) *session {
	s := &session{
		host:       h,
		id:         id,
		opener:     opener,
		entries:    make(map[uint64]*entry),
		unreported: make(map[uint64]*entry),
		revoked:    make(map[uint64]struct{}),
		repeated:   make(map[repeatedKey]*command.Command),
		denied:     make(map[uint64]string),
		next:       1,
		gone:       make(chan struct{}),
	}
	s.meter = meter{s, &h.cfg}
	return s
}

// remove forgets an entry that nobody needs any more, and ends its spans.
func (s *session) remove(seq uint64, outcome string, why api.Reason) {
	if e := s.entries[seq]; e != nil {
		e.spans.End(outcome, reasons.Name(why), 0)
		s.drop(e)
	}
}

// drop forgets an entry.
func (s *session) drop(e *entry) {
	delete(s.entries, e.seq)
	delete(s.unreported, e.seq)
	delete(s.revoked, e.seq)
	e.claim.End()
}

// acknowledge tells the cluster which answers the application has received. Other
// commands carry this too, so it sends a command of its own only if many answers were
// received since the last command.
func (s *session) acknowledge() {
	const much = 128
	grown := s.ackMark - s.ackTold + uint64(max(0, len(s.ackAbove)-s.ackAboveTold))
	if grown < much || s.host.up == nil || s.attaching != nil || s.attachment == 0 {
		return
	}
	s.propose(&command.Command{Kind: &command.Command_Acknowledge{Acknowledge: &command.Acknowledge{}}},
		pending{what: proposeAck})
}

// forgetSession forgets s and tells its application why. The reason is final: the
// application has lost everything that it held.
func (s *session) forgetSession(why api.Reason) {
	if s.host.sessions[s.id] != s {
		return
	}
	delete(s.host.sessions, s.id)
	s.host.uncount(s.opener.peer.Identity())
	close(s.gone)
	for _, e := range s.entries {
		e.claim.End()
	}
	s.measureDropped(why)
	s.logEnded(why)
	s.endSpans(tracing.OutcomeGone, reasons.Name(final(why)))
	if s.stream != nil {
		s.stream.send(ended(why))
		s.stream.finish()
		s.stream = nil
	}
	s.endJoinedStreams(why)
}

// closeStreams closes the session's streams without giving a reason, because the session
// goes on.
func (s *session) closeStreams() {
	for _, str := range s.streams() {
		str.abort()
	}
	s.endSpans(tracing.OutcomeUnknown, "")
	s.stream = nil
	for _, p := range s.processes() {
		p.stream = nil
	}
}
