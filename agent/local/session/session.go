package session

import (
	"time"

	"github.com/raftlock/raftlock/agent/local/policy"
	"github.com/raftlock/raftlock/agent/local/uplink"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/api/reasons"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/telemetry/tracing"
)

// session is this agent's view of one session. The Host's mutex guards it.
type session struct {
	host       *Host
	id         ID
	secretHash [32]byte
	// opener is the process that opened the session, and the only one that may resume it. It stays
	// set after the process exits. joined lists the live processes that joined, oldest first. For
	// unwatched, see Host.Unwatched.
	opener    *process
	joined    []*process
	unwatched []*command.Process

	// attachment is the cluster's number for the latest open or resume of the session, or 0 until
	// the first is answered.
	attachment uint64
	attaching  *command.Command // an open or resume not yet answered
	// attachSeq identifies the latest open or resume; attachFirst is when it was first sent. A retry
	// does not renew the lease on the leader, so the client's lease must count from the first send,
	// or it could outlast the leader's.
	attachSeq   uint64
	attachFirst time.Duration
	// listed is true if this agent knows all of the application's holds and waits. After an agent
	// restart it is false until the application sends its list.
	listed bool
	retry  bool // sync again at the next tick

	// inForce is the TTL that the cluster reported last. ttl is used to compute the holder
	// deadline: it is never longer than inForce, and never longer than a TTL that was requested and
	// not answered yet. nextTTL is a longer TTL that will replace ttl when a heartbeat with a
	// number above nextTTLAfter is answered.
	inForce      time.Duration
	ttl          time.Duration
	nextTTL      time.Duration
	nextTTLAfter uint64
	deadline     time.Duration
	// earlierDeadline is the latest holder deadline that the application may have been given before
	// this agent restarted. Holds on the application's list are not released before then.
	earlierDeadline time.Duration
	// attachDeadline is the holder deadline computed from the resume's send time. It takes effect
	// only after a reconcile has shown which holds are revoked: their deadlines must not be
	// extended, and only the previous agent may have seen the revocation.
	attachDeadline time.Duration
	// soonest is a lower bound on the deadlines of all holds. It lets most calls of checkDeadlines
	// skip the scan.
	soonest time.Duration
	// revoked has the sequence numbers of the revoked holds. Only these can expire before the
	// session's deadline.
	revoked map[uint64]struct{}

	// confirmed is true once the leader has associated the session with the current link.
	// Heartbeats numbered above confirmedAfter then renew the session.
	confirmed      bool
	confirmedAfter uint64

	// unbound is true if the session cannot be resumed and its stream has ended.
	unbound bool

	entries map[uint64]*entry // by sequence
	// unreported has the grants that were not sent to the application yet; see reportHold.
	unreported map[uint64]*entry
	repeated   map[repeatedKey]*command.Command
	// releases has the spans and metrics of the application's releases that are still being
	// retried.
	releases map[repeatedKey]*entry
	// denied has the reason for each wait that the policy cancelled, until the cancel is applied.
	denied map[uint64]string
	// abandoned has the acquires that this agent cancels unasked. endDeferred is true if a command
	// that can end the session waits for cancels. See abandoned.go.
	abandoned   map[uint64]struct{}
	endDeferred bool
	next        uint64 // the highest sequence number seen, plus 1
	// ackMark and ackAbove are the answers that the application has acknowledged: all up to
	// ackMark, plus those in ackAbove. ackTold and ackAboveTold are ackMark and len(ackAbove) as
	// last sent to the cluster.
	ackMark, ackTold uint64
	ackAbove         []uint64
	ackAboveTold     int
	// reconcile has the sequence numbers in the application's list of holds and waits until the
	// cluster has answered that list, and is nil otherwise. lists counts the lists received.
	reconcile map[uint64]struct{}
	lists     int
	// longLists is true if the application supports lists that span several messages. listPart
	// collects such a list.
	longLists bool
	listPart  []*api.Belief

	// closed is true once the application has asked to end the session.
	closed bool
	meter  meter

	stream *stream
	gone   chan struct{} // closed when the Host forgets the session
}

// entry is an unanswered request, a wait or a hold, identified by its sequence number.
type entry struct {
	seq     uint64
	cmd     *command.Command // nil: known only from the application's list
	sent    int              // how many times it was sent, on any link
	sentOn  *linkState       // the link it was sent on; nil: answered, or not sent
	listed  bool             // granted before this agent restarted
	acquire bool
	lock    string
	held    bool
	token   uint64
	former  uint64 // the token before the last convert; 0: there was none
	// convertSeq is the request number of the last conversion, and outcome its answer, or nil if
	// unanswered.
	convertSeq uint64
	outcome    *api.Converted
	audited    uint64 // the token that the audit log recorded for the grant
	mode       command.Mode
	permit     uint32
	// asked is true if somebody has asked the holder to release. by and why give the requester and
	// the reason, also for a revocation.
	asked          bool
	by, why        string
	position       uint64
	answered       bool // the application was sent an Answer
	reported       bool // the application was told that it holds the lock
	revoked        bool
	frozenDeadline time.Duration // the deadline of a revoked hold, which heartbeats do not extend
	lost           bool
	measured       measured
	claim          *policy.Claim // its charge against the quotas, or nil
	// awaitsRecount is true while an over-quota acquire waits for the cluster to say whether any of
	// the user's plain locks has ended.
	awaitsRecount bool
	spans         *uplink.Spans // nil if not traced, or once the grant is reported
	// releasing has the spans of the request that released the hold.
	releasing *uplink.Spans
}

// entriesMax returns how many entries s may have. All of them must fit into a reconcile list, which
// is a single message unless the application supports long lists.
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
		abandoned:  make(map[uint64]struct{}),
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

// acknowledge tells the cluster which answers the application has received. Acknowledgements
// normally piggyback on other commands, so a separate command is sent only when many have
// accumulated.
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
