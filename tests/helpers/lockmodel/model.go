package lockmodel

import (
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
)

// Model is the state of all sessions and locks. Use New to make one.
type Model struct {
	term     uint64
	cluster  string
	version  uint32
	voters   uint32
	token    uint64
	attached uint64
	// raisedFrom is the last token before the last RaiseTokens.
	raisedFrom uint64
	// recovered is true while attached is only a lower bound. See FollowRecovery.
	recovered bool
	sessions  map[fsm.ID]*session
	// locks has the claims of each lock: by priority, and then in the order of their arrival.
	locks map[string][]*claim

	events  []fsm.Event // of the current command
	changes []Change    // of the current entry
}

// New returns the model before the first entry.
func New() *Model {
	return &Model{version: 1, sessions: map[fsm.ID]*session{}, locks: map[string][]*claim{}}
}

// Follow applies an entry that Raft has stored in a term, and returns what that did to holds. The entry is nil if it
// cannot be read. The error says how got, the state machine's outcome, differs from the model's.
func (m *Model) Follow(term uint64, entry *command.Entry, got fsm.Outcome) ([]Change, error) {
	void := entry == nil || entry.Term != term
	switch {
	case void != got.Void:
		return nil, fmt.Errorf("an entry that was made in term %d and stored in term %d is void: %t", entry.GetTerm(), term, got.Void)
	case void:
		return nil, nil
	case len(got.Results) != len(entry.Commands):
		return nil, fmt.Errorf("%d commands have %d results", len(entry.Commands), len(got.Results))
	}
	var first error
	m.changes = nil
	for i, c := range entry.Commands {
		m.events = nil
		m.learnAttachments(got.Events[i])
		want := m.command(term, c)
		switch r := withoutDetails(got.Results[i]); {
		case first != nil:
		case !proto.Equal(r, want):
			first = fmt.Errorf("wrong answer to %v\n got  %v\n want %v", c, r, want)
		case !slices.Equal(got.Events[i], m.events):
			first = fmt.Errorf("wrong events of %v\n got  %+v\n want %+v", c, got.Events[i], m.events)
		}
	}
	return m.changes, first
}

// withoutDetails returns a copy of a result without its texts for people.
func withoutDetails(r *command.Result) *command.Result {
	r = proto.CloneOf(r)
	r.Detail = ""
	for _, a := range r.Answered {
		a.Result.Detail = ""
	}
	return r
}

func code(c command.Code) *command.Result { return &command.Result{Code: c} }

func (m *Model) command(term uint64, c *command.Command) *command.Result {
	if c.Kind == nil || command.KindVersion(c) > m.version {
		return code(command.Code_CODE_UNKNOWN_KIND)
	}
	if command.Valid(c) != "" {
		return code(command.Code_CODE_INVALID)
	}
	switch k := c.Kind.(type) {
	case *command.Command_Establish:
		if m.cluster != "" && m.cluster != k.Establish.ClusterId {
			return code(command.Code_CODE_WRONG_CLUSTER)
		}
		m.cluster, m.term = k.Establish.ClusterId, term
		return code(command.Code_CODE_OK)
	case *command.Command_JumpTokens:
		m.token = max(m.token+1<<40, k.JumpTokens.UnixSeconds*(1<<21))
		m.attached = max(m.attached+1<<40, k.JumpTokens.UnixSeconds*(1<<21))
		for _, x := range m.sessions {
			x.ticks = 0
		}
		return code(command.Code_CODE_OK)
	case *command.Command_RaiseTokens:
		m.raisedFrom, m.token, m.attached = m.token, max(m.token, k.RaiseTokens.To), max(m.attached, k.RaiseTokens.To)
		for _, x := range m.sessions {
			x.ticks = 0
		}
		return code(command.Code_CODE_OK)
	case *command.Command_Tick:
		for _, x := range m.sessions {
			if x.owner != "" {
				x.ticks++
			}
		}
		for c := range m.claims() {
			c.ticks++
		}
		return code(command.Code_CODE_OK)
	case *command.Command_SetVersion:
		m.version = max(m.version, k.SetVersion.Version)
		return code(command.Code_CODE_OK)
	case *command.Command_SetVoters:
		m.voters = k.SetVoters.Voters
		return code(command.Code_CODE_OK)
	case *command.Command_Revoke:
		how := command.Reclaim_HOW_REVOKE
		if k.Revoke.Now {
			how = command.Reclaim_HOW_NOW
		}
		return m.reclaim(&command.Reclaim{Lock: k.Revoke.Lock, Token: k.Revoke.Token, How: how})
	case *command.Command_Reclaim:
		return m.reclaim(k.Reclaim)
	case *command.Command_Elapse:
		return m.elapse(k.Elapse, 0)
	case *command.Command_ElapseChanged:
		return m.elapse(k.ElapseChanged.Elapse, k.ElapseChanged.Changes)
	case *command.Command_PlainTake, *command.Command_LongPlainTake, *command.Command_SolePlainTake, *command.Command_PlainTry, *command.Command_PlainAcquire, *command.Command_PlainCancel, *command.Command_PlainRenew, *command.Command_PlainRelease, *command.Command_PlainExit:
		return m.plain(c)
	}
	return m.inSession(c)
}

func (m *Model) tell(x *session, e fsm.Event) {
	e.Session = x.id
	if c := x.claims[e.Seq]; c != nil && e.Token != 0 {
		e.Mode, e.Permit = c.terms.GetMode(), c.permit
	}
	if e.Kind != fsm.EventTTL && e.Kind != fsm.EventRenewed || x.owner == "" {
		e.Attachment, e.Incarnation = x.att, x.inc
	}
	m.events = append(m.events, e)
}
