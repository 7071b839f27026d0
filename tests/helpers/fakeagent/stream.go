package fakeagent

import (
	"bytes"
	"errors"
	"slices"
	"sync"

	"google.golang.org/grpc/peer"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

var errCut = errors.New("stream cut")

// Cut breaks a stream at one message: at the session's request or response number At.
type Cut struct {
	At       int
	Response bool
	Late     bool // for requests: the agent still handles it, but its answers are lost
}

// Stream is one stream of a session, or of a process that has joined one.
type Stream struct {
	Closed chan struct{}

	session *Session
	pid     int                        // of the client, if the socket tells it
	out     func(*api.SessionResponse) // called while the agent's mutex is held
	once    sync.Once
	queue   []*api.SessionResponse // what Recv has not returned yet
	more    chan struct{}

	greeted, joined, resumed, reconciled bool

	next  uint64
	named map[uint64]bool
	list  []*api.Belief // what has arrived of a list of several messages
}

// Dial returns a stream in memory. It breaks the session's previous stream, unless that was a member's.
func (s *Session) Dial() (*Stream, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.Dials++
	if s.Away {
		return nil, errors.New("nobody listens")
	}
	if s.Stream != nil && !s.Stream.joined {
		s.Stream.Break()
	}
	st := &Stream{session: s, more: make(chan struct{}, 1), Closed: make(chan struct{})}
	st.out = func(m *api.SessionResponse) {
		st.queue = append(st.queue, m)
		select {
		case st.more <- struct{}{}:
		default:
		}
	}
	s.Stream, s.Streams = st, append(s.Streams, st)
	return st, nil
}

// Session serves a stream of gRPC. Its first request says to which session it belongs.
func (a *Agent) Session(up api.RaftLock_SessionServer) error {
	st := &Stream{session: a.NewSession(), Closed: make(chan struct{})}
	st.out = func(m *api.SessionResponse) {
		st.session.delivered(m)
		_ = up.Send(m)
	}
	defer a.With(st.Break)
	if p, found := peer.FromContext(up.Context()); found {
		if who, known := p.AuthInfo.(interface{ PID() int }); known {
			st.pid = who.PID()
		}
	}
	for {
		m, err := up.Recv()
		if err != nil {
			return nil
		}
		if id := slices.Concat(m.GetOpen().GetSession(), m.GetResume().GetSession(), m.GetJoin().GetSession()); len(id) > 0 {
			a.With(func() {
				if i := slices.IndexFunc(a.sessions, func(s *Session) bool { return bytes.Equal(s.ID, id) }); i >= 0 {
					st.session = a.sessions[i]
				}
				if m.GetJoin() == nil {
					st.session.Stream = st
				}
			})
		}
		_ = st.Send(m)
	}
}

// Send hands a request to the agent, which handles it at once.
func (st *Stream) Send(m *api.SessionRequest) error {
	if st.broken() {
		return errCut
	}
	s := st.session
	s.mu.Lock()
	defer s.mu.Unlock()
	s.Received++
	if lost, late := s.hit(s.Received, false); lost {
		if st.Break(); !late {
			return nil // the sender learns from its reader that the stream is broken
		}
	}
	m = proto.CloneOf(m)
	s.Log = append(s.Log, m)
	if s.fault != nil {
		s.judge(st, m)
	}
	s.Handle(st, m)
	if s.OnRequest != nil {
		s.OnRequest(m)
	}
	return nil
}

func (s *Session) hit(n int, response bool) (lost, late bool) {
	i := slices.IndexFunc(s.Cuts, func(c Cut) bool { return c.At == n && c.Response == response })
	return i >= 0, i >= 0 && s.Cuts[i].Late
}

// Recv waits for the next response.
func (st *Stream) Recv() (m *api.SessionResponse, err error) {
	for {
		st.session.With(func() {
			if len(st.queue) > 0 {
				m, st.queue = st.queue[0], st.queue[1:]
				st.session.delivered(m)
			}
		})
		if m != nil {
			return m, nil
		}
		select {
		case <-st.more:
		case <-st.Closed:
			return nil, errCut
		}
	}
}

// Close is the client's Break.
func (st *Stream) Close() error { st.Break(); return nil }

// Break ends the stream.
func (st *Stream) Break() { st.once.Do(func() { close(st.Closed) }) }

func (st *Stream) broken() bool {
	select {
	case <-st.Closed:
		return true
	default:
		return false
	}
}

// Say sends a response with this body, such as an *api.Answer. Any other message makes an empty response.
// Call it inside With.
func (st *Stream) Say(body proto.Message) {
	if st.broken() {
		return
	}
	st.session.Replies++
	if lost, _ := st.session.hit(st.session.Replies, true); lost {
		st.Break()
		return
	}
	m, part := &api.SessionResponse{}, proto.Clone(body).ProtoReflect()
	fields := m.ProtoReflect().Descriptor().Fields()
	for i := range fields.Len() {
		if fields.Get(i).Message() == part.Descriptor() {
			m.ProtoReflect().Set(fields.Get(i), protoreflect.ValueOfMessage(part))
		}
	}
	st.out(m)
}

// Tell sends what Say does on the session's latest stream.
func (s *Session) Tell(body proto.Message) { s.With(func() { s.Stream.Say(body) }) }

// BreakStream breaks the session's latest stream.
func (s *Session) BreakStream() { s.With(func() { s.Stream.Break() }) }
