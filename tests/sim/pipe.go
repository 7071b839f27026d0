package sim

import "google.golang.org/protobuf/proto"

// Pipe is one end of a stream of messages between two processes on the same host, for
// example between an application and its agent. Copies of the messages arrive, in order.
// A Pipe is safe for concurrent use, but only one goroutine may receive.
type Pipe[S, R proto.Message] struct{ e *end }

// NewPipe does the same as NewPipeOf, for an application with the name "app".
func NewPipe[Req, Resp proto.Message](h *Host, label string) (client *Pipe[Req, Resp], server *Pipe[Resp, Req]) {
	return NewPipeOf[Req, Resp](h, label, "app")
}

// NewPipeOf connects an application on a host with the host's current incarnation. The
// kind of its frames is "LABEL/..." to the agent, and "LABEL-down/..." from it. The
// application's name in frames is "APP@HOST".
//
// A crash of the host's incarnation breaks the pipe; the application can still read what
// had arrived before. A pause of the host holds the messages back. If the host is down,
// the new pipe is broken.
func NewPipeOf[Req, Resp proto.Message](h *Host, label, app string) (client *Pipe[Req, Resp], server *Pipe[Resp, Req]) {
	a := &end{party: party{name: app + "@" + h.Name, host: h}, kind: label}
	a.party.app = a
	w := h.w
	w.mu.Lock()
	defer w.mu.Unlock()
	b := &end{party: party{name: h.Name, host: h}, kind: label + "-down", inc: h.inc}
	w.newStream("", a, b).look()
	return &Pipe[Req, Resp]{a}, &Pipe[Resp, Req]{b}
}

// Send sends one message, without waiting. After an error (ErrDead, ErrBroken,
// ErrOverflow, ErrClosed) the pipe cannot be used any more.
func (p *Pipe[S, R]) Send(m S) error { return p.e.send(clone(m), kindOf(m)) }

// Recv waits for one message. If the pipe breaks, Recv first returns the messages that
// had arrived before. The exception is an end that was closed or has crashed itself: it
// gets only the error.
func (p *Pipe[S, R]) Recv() (R, error) {
	m, err := p.e.recv()
	if err != nil {
		var none R
		return none, err
	}
	return m.(R), nil
}

// Close ends the pipe. This end is closed at once. The other end first receives
// everything that was sent. Calling Close again does no harm.
func (p *Pipe[S, R]) Close() { p.e.close() }
