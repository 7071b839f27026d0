package sim

import (
	"context"
	"errors"
	"fmt"
	"syscall"

	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
)

// Serve makes handler answer at the peer port of the host's current incarnation. Links
// run on goroutines of the world, and World.Close waits for them.
func (h *Host) Serve(handler link.Handler) {
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	h.inc.handler = handler
}

// Network returns the network through which the host's current incarnation reaches peer
// ports.
func (h *Host) Network() link.Network { return h.network() }

func (h *Host) network() *network {
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	return &network{w: h.w, inc: h.inc}
}

type network struct {
	w   *World
	inc *incarnation
}

// dial is one attempt to make a link. World.mu guards it.
type dial struct {
	client    *end
	abandoned bool
}

// welcomed is the answer to a hello.
type welcomed struct {
	welcome *linkpb.Welcome
	end     *end
}

// Dial implements link.Network.
func (n *network) Dial(ctx context.Context, addr string, hello *linkpb.Hello) (link.UpConn, *linkpb.Welcome, error) {
	if to, relay := link.SplitDetour(addr); relay != "" {
		return n.dialThrough(ctx, relay, to, hello)
	}
	return n.dial(ctx, addr, false, func(d *dial, server *incarnation, answer chan<- raft.RPCResponse) bool {
		return n.admit(d, addr, clone(hello), server, answer)
	})
}

// dial asks for a link. admit runs on the host that was dialled, and answers with a welcomed.
// connects says whether the link gets a TCP connection of its own.
func (n *network) dial(ctx context.Context, addr string, connects bool, admit func(*dial, *incarnation, chan<- raft.RPCResponse) bool) (link.UpConn, *linkpb.Welcome, error) {
	d := &dial{}
	r, err := n.w.exchange(&exchange{
		from: n.inc, addr: addr, kind: "link-up/hello", reply: "link-down/welcome",
		once: true, connects: connects, timeout: n.w.Net.DialTimeout, quit: n.inc.ctx.Done(), errQuit: ErrDead, ctx: ctx,
		serve: func(server *incarnation, answer chan<- raft.RPCResponse) bool { return admit(d, server, answer) },
	})
	if err != nil {
		n.abandon(d)
		return nil, nil, fmt.Errorf("link to %s: %w", addr, err)
	}
	w := r.(welcomed)
	if w.welcome.GetRefusal() != linkpb.Welcome_REFUSAL_UNSPECIFIED {
		n.abandon(d)
		return nil, w.welcome, fmt.Errorf("link to %s: %w: %v", addr, link.ErrRefused, w.welcome.GetRefusal())
	}
	return &conn[*linkpb.Up, *linkpb.Down]{w.end}, w.welcome, nil
}

// admit handles a Hello. It runs on the host that was dialled.
func (n *network) admit(d *dial, addr string, hello *linkpb.Hello, server *incarnation, answer chan<- raft.RPCResponse) bool {
	handler := n.w.handlerOf(server)
	if handler == nil {
		return false
	}
	welcome := clone(handler.Admit(clone(hello)))
	if welcome.GetRefusal() != linkpb.Welcome_REFUSAL_UNSPECIFIED {
		answer <- raft.RPCResponse{Response: welcomed{welcome: welcome}}
		return true
	}
	n.connect(d, addr, server, func(up *end, down *conn[*linkpb.Down, *linkpb.Up]) {
		answer <- raft.RPCResponse{Response: welcomed{welcome: clone(welcome), end: up}}
		overheard{handler, server}.Link(hello, welcome, down)
	})
	return true
}

// connect makes the stream of a link, and calls serve with its two ends, on a goroutine of the world.
func (n *network) connect(d *dial, addr string, server *incarnation, serve func(up *end, down *conn[*linkpb.Down, *linkpb.Up])) {
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	if server.down || n.w.closed {
		return // the crash has already notified the caller of dial
	}
	up := &end{party: party{name: n.inc.host.Name, host: n.inc.host}, inc: n.inc, kind: "link-up"}
	down := &end{party: party{name: server.host.Name, host: server.host}, inc: server, kind: "link-down"}
	s := n.w.newStream(addr, up, down)
	s.look()
	if d.abandoned {
		up.die(ErrClosed, crashPlan{})
	}
	d.client = up
	n.w.goLocked(func() {
		conn := &conn[*linkpb.Down, *linkpb.Up]{down}
		defer conn.Close()
		serve(up, conn)
	})
}

// abandon gives up an attempt whose caller has stopped waiting. If the link was admitted
// meanwhile, it is closed.
func (n *network) abandon(d *dial) {
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	d.abandoned = true
	if d.client != nil {
		d.client.die(ErrClosed, crashPlan{})
	}
}

func (w *World) handlerOf(i *incarnation) link.Handler {
	w.mu.Lock()
	defer w.mu.Unlock()
	return i.handler
}

// Ask implements link.Network.
func (n *network) Ask(ctx context.Context, addr string, q *linkpb.Question) (*linkpb.Answer, error) {
	if to, relay := link.SplitDetour(addr); relay != "" {
		return n.askThrough(ctx, relay, to, q)
	}
	kind := "ask/" + kindOf(q)
	x := &exchange{
		from: n.inc, addr: addr, kind: kind, reply: kind + "-reply", prompt: true,
		timeout: n.w.Net.BreakAfter, quit: n.inc.ctx.Done(), errQuit: ErrDead, ctx: ctx,
		serve: func(server *incarnation, answer chan<- raft.RPCResponse) bool {
			return n.answer(ctx, q, server, answer)
		},
	}
	// A question for the term is sent for every confirm, so it is answered quickly,
	// without a goroutine and without copies. That is safe because question and answer
	// are made for this one exchange.
	if t := q.GetTerm(); t != nil && !t.Election && !t.Connect {
		x.quick = func(server *incarnation, answer chan<- raft.RPCResponse) bool {
			handler := n.w.handlerOf(server)
			if handler == nil {
				return false
			}
			a, err := handler.Answer(server.ctx, q)
			answer <- response(a, err)
			return true
		}
	} else {
		q = clone(q)
	}
	r, err := n.w.exchange(x)
	if err != nil {
		return nil, fmt.Errorf("ask %s: %w", addr, err)
	}
	return r.(*linkpb.Answer), nil
}

// Connect implements link.Network. A host refuses if its agent has crashed, and if nobody has the
// address.
func (n *network) Connect(ctx context.Context, addr string) error {
	_, err := n.w.exchange(&exchange{
		from: n.inc, addr: addr, kind: "connect", reply: "connect-reply", once: true, prompt: true,
		timeout: n.w.Net.DialTimeout, quit: n.inc.ctx.Done(), errQuit: ErrDead, ctx: ctx,
		quick: func(_ *incarnation, answer chan<- raft.RPCResponse) bool {
			answer <- raft.RPCResponse{}
			return true
		},
	})
	if errors.Is(err, ErrConnectionRefused) {
		return syscall.ECONNREFUSED
	}
	return err
}

// Snapshot implements link.Network. All parts travel in one message.
func (n *network) Snapshot(ctx context.Context, addr string, q *linkpb.SnapshotRequest, each func(*linkpb.SnapshotPart) error) error {
	q = clone(q)
	r, err := n.w.exchange(&exchange{
		from: n.inc, addr: addr, kind: "snapshot", reply: "snapshot-reply", prompt: true,
		timeout: n.w.Net.BreakAfter, quit: n.inc.ctx.Done(), errQuit: ErrDead, ctx: ctx,
		serve: func(server *incarnation, answer chan<- raft.RPCResponse) bool {
			handler := n.w.handlerOf(server)
			if handler == nil {
				return false
			}
			var parts []*linkpb.SnapshotPart
			err := handler.Snapshot(server.ctx, q, func(p *linkpb.SnapshotPart) error {
				parts = append(parts, clone(p))
				return nil
			})
			if err != nil {
				err = errors.New(err.Error()) // as on a real network, only the text is sent
			}
			answer <- raft.RPCResponse{Response: parts, Error: err}
			return true
		},
	})
	if err != nil {
		return fmt.Errorf("snapshot from %s: %w", addr, err)
	}
	for _, p := range r.([]*linkpb.SnapshotPart) {
		if err := each(p); err != nil {
			return err
		}
	}
	return nil
}

// answer handles a question. It runs on the host that was asked, on a goroutine of its own.
func (n *network) answer(asker context.Context, q *linkpb.Question, server *incarnation, answer chan<- raft.RPCResponse) bool {
	handler := n.w.handlerOf(server)
	if handler == nil {
		return false
	}
	ctx, cancel := server.ctx, context.CancelFunc(func() {})
	if deadline, ok := asker.Deadline(); ok {
		ctx, cancel = context.WithDeadline(ctx, deadline)
	}
	defer cancel()
	a, err := handler.Answer(ctx, q)
	answer <- response(clone(a), err)
	return true
}

// response makes the response that is sent back. Of an error only the text is sent, as on
// a real network, so errors.Is does not recognise it.
func response(a *linkpb.Answer, err error) raft.RPCResponse {
	if err != nil {
		return raft.RPCResponse{Error: errors.New(err.Error())}
	}
	return raft.RPCResponse{Response: a}
}

// conn is one end of a link.
type conn[S, R proto.Message] struct{ e *end }

// Send implements link.UpConn and link.DownConn. It sends copies of the frames.
func (c *conn[S, R]) Send(frames []S) error {
	copies, kinds := make([]S, len(frames)), make([]string, len(frames))
	for i, f := range frames {
		copies[i], kinds[i] = clone(f), kindOf(f)
	}
	return c.e.send(copies, kinds...)
}

// Recv implements link.UpConn and link.DownConn.
func (c *conn[S, R]) Recv() ([]R, error) {
	batch, err := c.e.recv()
	if err != nil {
		return nil, err
	}
	return batch.([]R), nil
}

// Ping implements link.UpConn. If the link breaks, it waits until ctx ends.
func (c *conn[S, R]) Ping(ctx context.Context) {
	answered := make(chan struct{})
	c.e.s.w.mu.Lock()
	if c.e.err == nil {
		c.e.enqueue(item{ping: answered})
		c.e.pump()
	}
	c.e.s.w.mu.Unlock()
	select {
	case <-answered:
	case <-ctx.Done():
	}
}

// Close implements link.UpConn and link.DownConn.
func (c *conn[S, R]) Close() { c.e.close() }
