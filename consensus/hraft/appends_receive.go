package hraft

import (
	"bufio"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// receiver merges incoming RPCs into one channel for raft's main loop: AppendEntries from the
// dedicated connections (see appends_send.go), and everything from the library's transport.
type receiver struct {
	log      *slog.Logger
	appends  net.Listener
	messages chan raft.RPC
	stopped  <-chan struct{}
	stop     context.CancelFunc
	running  sync.WaitGroup

	busyAnswer atomic.Pointer[BusyAnswer] // nil until SetBusyAnswer
	vote       givenVote
}

// startReceiver starts a receiver, which then owns the listener.
func startReceiver(appends net.Listener, library raft.Transport, log *slog.Logger) *receiver {
	ctx, stop := context.WithCancel(context.Background()) // close ends it
	r := &receiver{log: log, appends: appends, messages: make(chan raft.RPC), stopped: ctx.Done(), stop: stop}
	library.SetHeartbeatHandler(func(m raft.RPC) { r.deliverAppend(ctx, m) }) // so that they do not queue in forward
	r.running.Go(func() { r.forward(ctx, library.Consumer()) })
	r.running.Go(func() { r.accept(ctx) })
	return r
}

// close closes the listener and its connections, and waits for all goroutines. It is safe to repeat.
func (r *receiver) close() {
	r.stop()
	_ = r.appends.Close()
	r.running.Wait()
}

func (r *receiver) forward(ctx context.Context, library <-chan raft.RPC) {
	for ctx.Err() == nil {
		select {
		case m := <-library:
			if q, ok := m.Command.(*raft.RequestVoteRequest); ok {
				r.deliverVote(ctx, q, m.RespChan)
			} else {
				r.deliver(ctx, m)
			}
		case <-ctx.Done():
		}
	}
}

// deliver waits until raft takes a message. It returns false if ctx ends before that.
func (r *receiver) deliver(ctx context.Context, m raft.RPC) bool {
	select {
	case r.messages <- m:
		return true
	case <-ctx.Done():
		return false
	}
}

// deliverOwn gives raft a request of this server itself, and drops the answer.
func (r *receiver) deliverOwn(request any) error {
	select {
	case r.messages <- raft.RPC{Command: request, RespChan: make(chan raft.RPCResponse, 1)}:
		return nil
	case <-r.stopped:
		return raft.ErrTransportShutdown
	}
}

func (r *receiver) accept(ctx context.Context) {
	for {
		conn, err := r.appends.Accept()
		if err != nil {
			return // Accept fails only when the listener is closed
		}
		r.running.Go(func() {
			defer conn.Close()
			defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
			if err := r.serve(ctx, conn); errors.Is(err, errMalformed) {
				r.log.Error("another server sent entries that cannot be read", "from", conn.RemoteAddr().String())
			}
		})
	}
}

// serve answers AppendEntries requests on one connection until an error occurs.
func (r *receiver) serve(ctx context.Context, conn net.Conn) error {
	if _, err := io.WriteString(conn, appendsGreeting); err != nil {
		return err
	}
	requests := bufio.NewReaderSize(conn, messageMax)
	answers := make(chan raft.RPCResponse, 1) // so that raft never waits for this goroutine
	var answer []byte
	for {
		m, err := readMessage(requests)
		if err != nil {
			return err
		}
		q, err := getRequest(m)
		if err != nil {
			return err
		}
		if !r.deliverAppend(ctx, raft.RPC{Command: q, RespChan: answers}) {
			return ctx.Err()
		}
		select {
		case a := <-answers:
			answer = putAnswer(answer, a)
		case <-ctx.Done():
			return ctx.Err()
		}
		if _, err := conn.Write(answer); err != nil {
			return err
		}
	}
}
