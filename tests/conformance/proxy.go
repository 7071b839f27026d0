package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// A message is one line of the protocol, with the fields that scenarios look at.
type message struct {
	Op, Key, Name string
	ID, Token     uint64
	Now, Until    float64
	Locks         []message

	line       string
	fromClient bool
	heldBack   bool
	read       time.Time
}

// A proxy stands between a client and its agent, and records their messages. Like a real
// connection, it can delay messages or break, but it never skips or reorders them.
type proxy struct {
	socket, agent string
	cancel        context.CancelFunc
	goroutines    sync.WaitGroup

	mu sync.Mutex
	// messages has those that the proxy has read since the last cut, including those it holds back.
	messages []message
	// transcript is the whole conversation, for people.
	transcript []string
	// stalls has, by op, a channel that is closed when such messages may pass again.
	stalls map[string]chan struct{}
	// current is the client's newest connection.
	current *connection
}

// A connection is one of the client, with the one to the agent that belongs to it.
type connection struct {
	client, agent net.Conn
	// ctx ends when either side hangs up, or with close.
	ctx   context.Context
	close context.CancelFunc
}

func startProxy(socket, agent string) (*proxy, error) {
	listener, err := net.Listen("unix", socket)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	p := &proxy{socket: socket, agent: agent, cancel: cancel, stalls: map[string]chan struct{}{}}
	context.AfterFunc(ctx, func() { _ = listener.Close() })
	p.goroutines.Go(func() { p.accept(ctx, listener) })
	return p, nil
}

func (p *proxy) stop() {
	p.cancel()
	p.goroutines.Wait()
}

func (p *proxy) accept(ctx context.Context, listener net.Listener) {
	for {
		client, err := listener.Accept()
		if err != nil {
			return
		}
		agent, err := net.Dial("unix", p.agent)
		if err != nil {
			_ = client.Close()
			continue
		}
		c := &connection{client: client, agent: agent}
		c.ctx, c.close = context.WithCancel(ctx)
		p.mu.Lock()
		p.current = c
		p.mu.Unlock()
		p.goroutines.Go(func() { p.forward(c, client, agent) })
		p.goroutines.Go(func() { p.forward(c, agent, client) })
		p.goroutines.Go(func() {
			<-c.ctx.Done()
			_, _ = client.Close(), agent.Close()
		})
	}
}

// forward copies one direction. It goes on after a failed write, so that the other direction
// can still deliver the last messages of a side that has hung up.
func (p *proxy) forward(c *connection, from, to net.Conn) {
	defer c.close()
	for lines := bufio.NewScanner(from); lines.Scan(); {
		m := message{line: lines.Text(), fromClient: from == c.client, read: time.Now()}
		_ = json.Unmarshal(lines.Bytes(), &m) // the agent says what is wrong with a line
		if stall := p.record(c, m); stall != nil {
			select {
			case <-stall:
			case <-c.ctx.Done():
			}
		}
		p.mu.Lock()
		if c.ctx.Err() == nil {
			_, _ = fmt.Fprintln(to, m.line)
		}
		p.mu.Unlock()
	}
}

// record returns the channel to wait for if m is to be held back.
func (p *proxy) record(c *connection, m message) <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	if c.ctx.Err() != nil {
		return nil
	}
	stall, entry := p.stalls[m.Op], "agent:  "+m.line
	if m.fromClient {
		entry = "client: " + m.line
	}
	if m.heldBack = stall != nil; m.heldBack {
		entry += " (held back)"
	}
	p.messages, p.transcript = append(p.messages, m), append(p.transcript, entry+"\n")
	return stall
}

// stall holds back the next message with this op, and all that follow it in its direction,
// until deliver or cut is called.
func (p *proxy) stall(op string) (deliver func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	stall := make(chan struct{})
	p.stalls[op] = stall
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.stalls, op)
		close(stall)
	}
}

// cut breaks the connection in the middle of a line. What was held back is lost.
func (p *proxy) cut() {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, _ = fmt.Fprint(p.current.client, `{"op":"val`)
	p.current.close()
	clear(p.stalls)
	p.messages, p.transcript = nil, append(p.transcript, "(the test breaks the connection)\n")
}

// inject sends a line of the test's own to one side of the current connection.
func (p *proxy) inject(to net.Conn, line string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.transcript = append(p.transcript, "test:   "+line+"\n")
	_, _ = fmt.Fprintln(to, line)
}

// seen returns the messages with one of these ops since the last cut.
func (p *proxy) seen(ops ...string) []message {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(p.messages), func(m message) bool { return !slices.Contains(ops, m.Op) })
}

func (p *proxy) connection() *connection {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.current
}

// tail returns the end of the conversation.
func (p *proxy) tail() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return strings.Join(p.transcript[max(0, len(p.transcript)-tailLines):], "")
}

// killClient kills the process that opened the connection, and not its children.
func (c *connection) killClient() error {
	raw, err := c.client.(*net.UnixConn).SyscallConn()
	if err != nil {
		return err
	}
	var peer *unix.Ucred
	if err := raw.Control(func(fd uintptr) { peer, err = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED) }); err != nil {
		return err
	}
	if err != nil {
		return err
	}
	if peer.Pid == 0 { // kill would take it to mean our own process group
		return errors.New("the driver runs in another PID namespace")
	}
	return unix.Kill(int(peer.Pid), unix.SIGKILL)
}
