package link

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"google.golang.org/protobuf/proto"

	"github.com/raftlock/raftlock/agent/link/linkpb"
)

// Self implements Network for an agent that calls itself, whatever the address. A leader's own applications
// must not depend on the network: a NAT may not route the advertised address back, and the host may lose its address.
//
// It passes messages in memory. With one voter, gRPC over a pair of sockets took 1.4 times the agent's CPU time
// for a lock, 1.5 times for a read, and nearly twice for a list or the start of a watch.
type Self struct {
	handler func() Handler
	life    context.Context // cancelled by Close
	end     context.CancelFunc

	mu    sync.Mutex // held to start a call, and to cancel life
	calls sync.WaitGroup
}

var _ Network = (*Self)(nil)

// NewSelf makes a Self. It calls handler only when it needs one, so the Handler can be made later.
func NewSelf(handler func() Handler) *Self {
	s := &Self{handler: handler}
	s.life, s.end = context.WithCancel(context.Background())
	return s
}

// Close ends every link and call, and waits until the Handler has returned from them. It is safe to repeat.
func (s *Self) Close() {
	s.mu.Lock()
	s.end()
	s.mu.Unlock()
	s.calls.Wait()
}

// start runs f in a goroutine, unless Close was called. f's context ends with ctx, with Close, or when f returns.
func (s *Self) start(ctx context.Context, f func(context.Context)) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.life.Err() != nil {
		return ErrClosed
	}
	s.calls.Go(func() {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(s.life, cancel)()
		f(ctx)
	})
	return nil
}

// Connect implements Network.
func (*Self) Connect(context.Context, string) error { return nil }

// Ask implements Network. It returns when ctx ends, even if the Handler waits for a disk.
func (s *Self) Ask(ctx context.Context, _ string, q *linkpb.Question) (*linkpb.Answer, error) {
	var a *linkpb.Answer
	q, done := proto.CloneOf(q), make(chan error, 1)
	err := s.start(ctx, func(ctx context.Context) {
		answer, err := s.handler().Answer(ctx, q)
		a = proto.CloneOf(answer)
		done <- err
	})
	if err == nil {
		select {
		case err = <-done:
		case <-ctx.Done():
			err = ctx.Err()
		case <-s.life.Done():
			err = ErrClosed
		}
	}
	if err != nil {
		return nil, fmt.Errorf("ask this agent: %w", err)
	}
	return a, nil
}

// Snapshot implements Network. The Handler calls onPart itself, so Snapshot returns only when the Handler has.
func (s *Self) Snapshot(ctx context.Context, _ string, q *linkpb.SnapshotRequest, onPart func(*linkpb.SnapshotPart) error) error {
	done := make(chan error, 1)
	if err := s.start(ctx, func(ctx context.Context) { done <- s.handler().Snapshot(ctx, q, onPart) }); err != nil {
		return fmt.Errorf("snapshot from this agent: %w", err)
	}
	return <-done
}

// Dial implements Network.
func (s *Self) Dial(_ context.Context, _ string, hello *linkpb.Hello) (UpConn, *linkpb.Welcome, error) {
	hello = proto.CloneOf(hello)
	admitted := s.handler().Admit(hello)
	welcome, err := checkWelcome(&linkpb.DownBatch{Welcome: proto.CloneOf(admitted)}, hello)
	if err != nil {
		return nil, welcome, fmt.Errorf("link to this agent: %w", err)
	}
	open, end := context.WithCancel(s.life)
	ups, downs := make(chan []*Up), make(chan []*Down)
	err = s.start(open, func(context.Context) {
		defer end()
		s.handler().Link(hello, admitted, &pipe[*Down, *Up]{open, end, downs, ups, copyDown, CheckUp})
	})
	if err != nil {
		end()
		return nil, nil, fmt.Errorf("link to this agent: %w", err)
	}
	return &pipe[*Up, *Down]{open, end, ups, downs, proto.CloneOf[*Up], CheckDown}, welcome, nil
}

// copyDown copies a frame, because it may share parts with the state machine. It does not copy the answer to
// a read, which shares nothing and can be large.
func copyDown(f *Down) *Down {
	if f.GetQuery() != nil {
		return f
	}
	return proto.CloneOf(f)
}

// pipe is one end of a link in memory.
type pipe[Out, In any] struct {
	open context.Context
	end  context.CancelFunc
	out  chan<- []Out
	in   <-chan []In
	// copy returns a frame that the other end may change and keep.
	copy  func(Out) Out
	check func(In) error
}

func (p *pipe[Out, In]) Send(frames []Out) error {
	for some := range slices.Chunk(frames, framesMax) {
		batch := make([]Out, len(some))
		for i, f := range some {
			batch[i] = p.copy(f)
		}
		select {
		case p.out <- batch:
		case <-p.open.Done():
			return ErrClosed
		}
	}
	return nil
}

func (p *pipe[Out, In]) Recv() ([]In, error) {
	select {
	case frames := <-p.in:
		if err := checkBatch(frames, false, p.check); err != nil {
			p.end()
			return nil, err
		}
		return frames, nil
	case <-p.open.Done():
		return nil, ErrClosed
	}
}

func (*pipe[Out, In]) Ping(context.Context) {}

func (p *pipe[Out, In]) Close() { p.end() }
