package session

import (
	"errors"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/internal/sleep"
)

// streamQueueMax is how many responses may wait to be written to one application. If the
// application stops reading, its stream is closed. Its heartbeats then stop arriving, and the agent
// stops renewing its session.
const streamQueueMax = 8192

// The memory overhead of a response, and of a lock in a list, beyond the encoded size.
const (
	responseBytes = 256
	standingBytes = 160
	beliefBytes   = 96
)

// firstTimeout is the timeout for a stream's first request. Until then, only the connection limit
// restricts the number of streams.
const firstTimeout = 5 * time.Second

// Errors that end a stream.
var (
	// ErrFirst: the first request of a stream was not an open, resume or join.
	ErrFirst = errors.New("the first request must be open, resume or join")
	// ErrClosed: the agent is stopping. The session lives on.
	ErrClosed = errors.New("the agent is stopping")
	// ErrHungUp is returned by Stream.Recv when the client closed the connection. It is only for
	// protocols in which a client must stop using its locks before it disconnects.
	ErrHungUp = errors.New("the client hung up")
)

// Stream is one application's session stream. Serve receives on one goroutine and sends
// on another. After an error it cannot be used any more.
type Stream interface {
	Send(*api.SessionResponse) error
	Recv() (*api.SessionRequest, error)
	// Close makes a blocked Recv return. Safe to repeat.
	Close()
}

// CountedStream is a Stream whose memory is limited.
type CountedStream interface {
	Stream
	// CountMemory charges n bytes to the stream, or frees them if n is negative. The Host charges
	// queued responses and partly received lock lists. Exceeding the memory limit may close this
	// stream or another. CountMemory must not block or call the Host.
	CountMemory(n int)
}

// Peer is the process at the other end of a stream, as the kernel sees it. The Host calls its
// methods from any goroutine. None of them may block.
type Peer interface {
	// Process returns the process's record for the Raft log, without the id, which the Host
	// assigns. Unknown fields are empty.
	Process() *command.Process
	// Identity returns the user whose limit on sessions applies, such as "uid:1000".
	Identity() string
	// Command returns the name that the kernel has for the process; empty: unknown.
	Command() string
	// Same reports whether both peers are certainly the same process. Like all methods but Exited,
	// it must still work after Release: the Host compares a new peer with an opener that has
	// exited.
	Same(Peer) bool
	// Exited returns a channel that is closed when the process has exited; nil if the exit cannot
	// be watched. It returns the same channel each time.
	Exited() <-chan struct{}
	// Release says that the Host does not need the peer any more. It is called exactly
	// once for each peer that was handed to Serve, perhaps long after Serve has returned.
	Release()
}

// stream is a Stream with a queue, so that the Host never blocks because an application
// is slow.
type stream struct {
	Stream
	// peer has the process's credentials from when this stream connected. Its uid may have changed
	// since it opened the session.
	peer  Peer
	pid   int32 // of peer, whose Process allocates; set before the stream is attached
	count func(bytes int)
	// refused counts the refusal of the stream's first request. It is set before the stream is attached.
	refused func(api.Reason)
	// listBytes is the memory charged for a partly received lock list. The Host's mutex guards it.
	listBytes int

	mu         sync.Mutex // guards the rest
	queue      []*api.SessionResponse
	queueBytes int
	finished   bool // nothing more is queued; close when the queue is empty
	dead       bool
	ready      chan struct{} // capacity 1
}

func newStream(s Stream, p Peer) *stream {
	str := &stream{Stream: s, peer: p, count: func(int) {}, ready: make(chan struct{}, 1)}
	if counted, ok := s.(CountedStream); ok {
		str.count = counted.CountMemory
	}
	return str
}

// send queues one response. If the queue is full, the stream breaks.
func (s *stream) send(r *api.SessionResponse) { s.sendWithin(streamQueueMax, r) }

// sendWithin is send with a different queue limit.
func (s *stream) sendWithin(limit int, r *api.SessionResponse) {
	size := responseBytes + proto.Size(r) + standingBytes*len(r.GetReconciled().GetStandings())
	s.mu.Lock()
	over := len(s.queue) >= limit
	if !s.finished && !s.dead && !over {
		s.queue = append(s.queue, r)
		s.queueBytes += size
		s.count(size)
	}
	s.mu.Unlock()
	if over {
		s.abort()
	}
	sleep.Wake(s.ready)
}

// countListPart charges the memory for one part of the application's lock list, until forgetList is
// called.
func (s *stream) countListPart(q *api.Reconcile) {
	size := proto.Size(q) + beliefBytes*len(q.Named)
	s.listBytes += size
	s.count(size)
}

func (s *stream) forgetList() {
	s.count(-s.listBytes)
	s.listBytes = 0
}

// finish closes the stream after everything in the queue was written.
func (s *stream) finish() {
	s.mu.Lock()
	s.finished = true
	s.mu.Unlock()
	sleep.Wake(s.ready)
}

// abort closes the stream at once.
func (s *stream) abort() {
	s.mu.Lock()
	s.dead = true
	s.mu.Unlock()
	sleep.Wake(s.ready)
	s.Close()
}

// write sends what is queued until the stream is finished or dead.
func (s *stream) write() {
	defer s.Close()
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.dead = true
		s.count(-s.queueBytes)
		s.queue, s.queueBytes = nil, 0
	}()
	for range s.ready {
		for {
			s.mu.Lock()
			batch, size, finished, dead := s.queue, s.queueBytes, s.finished, s.dead
			if dead {
				s.mu.Unlock()
				return
			}
			s.queue, s.queueBytes = nil, 0
			s.mu.Unlock()
			err := s.sendAll(batch)
			s.count(-size)
			if err != nil {
				return
			}
			if len(batch) == 0 {
				if finished {
					return
				}
				break
			}
		}
	}
}

func (s *stream) sendAll(batch []*api.SessionResponse) error {
	for _, r := range batch {
		if err := s.Send(r); err != nil {
			return err
		}
	}
	return nil
}

// sendUpdate sends an update of an acquire's status. The queue limit grows with the number of
// entries, because one event can update them all, for example by granting every wait at once.
func (s *session) sendUpdate(st *api.Standing) {
	if s.stream != nil {
		s.stream.sendWithin(streamQueueMax+len(s.entries), &api.SessionResponse{Response: &api.SessionResponse_Update{Update: &api.Update{Standing: st}}})
	}
}

// sendAnswer sends the answer to one sequence. rpc is the kind of its request.
func (s *session) sendAnswer(rpc string, a *api.Answer) {
	s.host.observeReply(rpc, a.Reason)
	if s.stream != nil {
		s.stream.send(&api.SessionResponse{Response: &api.SessionResponse_Answer{Answer: a}})
	}
}
