package lines

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"syscall"
	"time"

	"github.com/raftlock/raftlock/agent/local/session"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/internal/telemetry/measure"
)

const (
	// lineBytesMax fits a hello with locksMax names of maximum length, fully escaped.
	lineBytesMax = 8 << 20
	// lineCopies is the memory needed to read and decode a line, as a multiple of its length.
	lineCopies = 4
	// unsentBytesMax limits the messages that wait for the writer. A client that reads too slowly
	// loses its connection, and can resume.
	unsentBytesMax = 4 << 20
	// lastWrite is the timeout for flushing the last messages before the connection is closed.
	lastWrite = time.Second
)

var errTooLong = fmt.Errorf("the line is longer than %d MiB, which is the limit", lineBytesMax>>20)

// byteOrderMark is what the text writers of .NET and PowerShell put before their first line.
var byteOrderMark = []byte("\uFEFF")

// Host manages the sessions. *session.Host implements it.
type Host interface {
	Serve(context.Context, session.Stream, session.Peer) error
	Refused(p session.Peer, rpc string, why api.Reason, detail string)
}

// Config configures Serve.
type Config struct {
	Host Host
	// Peer is the process that connected. It is handed to the Host.
	Peer session.Peer
	// Clock is the Host's clock.
	Clock func() time.Duration
	// CountMemory is as in session.CountedStream. The caller frees whatever is still counted when
	// Serve returns.
	CountMemory func(bytes int)
}

// conn is one client connection. It implements session.CountedStream.
type conn struct {
	cfg    Config
	socket net.Conn

	mu sync.Mutex // guards the rest
	// forHost wakes Recv, and forClient the writer.
	forHost, forClient sync.Cond
	// readErr says why the reader has stopped. closed is true once the agent has abandoned the
	// connection and queues no more messages.
	readErr error
	closed  bool
	unsent  []byte

	state
}

func newConn(socket net.Conn, cfg Config) *conn {
	c := &conn{cfg: cfg, socket: socket, state: state{locks: make(map[uint64]*lock)}}
	c.forHost.L, c.forClient.L = &c.mu, &c.mu
	return c
}

// Serve serves one connection until it ends or ctx does, and closes it.
func Serve(ctx context.Context, socket net.Conn, cfg Config) {
	c := newConn(socket, cfg)
	var running sync.WaitGroup
	running.Go(c.read)
	running.Go(func() {
		c.write()
		_ = socket.Close()
	})
	_ = cfg.Host.Serve(ctx, c, cfg.Peer) // any error has already been sent to the client
	c.Close()
	_ = socket.SetWriteDeadline(time.Now().Add(lastWrite))
	running.Wait()
}

// CountMemory implements session.CountedStream.
func (c *conn) CountMemory(n int) { c.cfg.CountMemory(n) }

// Close implements session.Stream. Queued messages are still written.
func (c *conn) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.giveUp()
}

func (c *conn) giveUp() {
	c.closed = true
	c.forHost.Signal()
	c.forClient.Signal()
}

// read handles lines until the connection ends or a line is invalid.
func (c *conn) read() {
	in := bufio.NewReader(c.socket)
	for more := true; more; {
		line, counted, err := c.readLine(in)
		line = bytes.TrimPrefix(line, byteOrderMark)
		c.mu.Lock()
		switch {
		case errors.Is(err, errTooLong):
			c.refuse(err)
		case err != nil:
			c.readErr = hungUp(err)
		case len(bytes.TrimSpace(line)) > 0:
			if err := c.take(line); err != nil {
				c.refuse(err)
			}
		}
		more = c.readErr == nil && !c.closed
		c.forHost.Signal()
		c.mu.Unlock()
		c.CountMemory(-counted)
	}
}

// readLine returns the next line, and the bytes charged to CountMemory for that line.
func (c *conn) readLine(in *bufio.Reader) (line []byte, counted int, err error) {
	for {
		part, err := in.ReadSlice('\n')
		if line == nil && !errors.Is(err, bufio.ErrBufferFull) {
			return part, 0, err
		}
		if len(line)+len(part) > lineBytesMax {
			return nil, counted, errTooLong
		}
		counted += lineCopies * len(part)
		c.CountMemory(lineCopies * len(part))
		line = append(line, part...)
		if !errors.Is(err, bufio.ErrBufferFull) {
			return line, counted, err
		}
	}
}

// hungUp returns session.ErrHungUp if err means that the client has closed the connection. The
// kernel says ECONNRESET if the client had not read everything.
func hungUp(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) {
		return session.ErrHungUp
	}
	return err
}

// refuse ends the connection because of an invalid line.
func (c *conn) refuse(err error) {
	c.cfg.Host.Refused(c.cfg.Peer, measure.SessionOther, api.Reason_REASON_INVALID, err.Error())
	c.end(api.Reason_REASON_INVALID, explanation{Message: err.Error()})
}

// say queues a message for the client.
func (c *conn) say(m reply) {
	if c.closed {
		return
	}
	line, _ := json.Marshal(m) // cannot fail: a reply has only strings and integers
	if len(c.unsent)+len(line) >= unsentBytesMax {
		c.giveUp()
		return
	}
	c.unsent = append(append(c.unsent, line...), '\n')
	c.CountMemory(len(line) + 1)
	c.forClient.Signal()
}

// write writes what is queued, until the connection is closed.
func (c *conn) write() {
	for {
		c.mu.Lock()
		for len(c.unsent) == 0 && !c.closed {
			c.forClient.Wait()
		}
		lines := c.unsent
		c.unsent = nil
		c.mu.Unlock()
		if len(lines) == 0 {
			return
		}
		// A write error means that the client hung up. The reader detects that after reading the
		// remaining lines.
		_, _ = c.socket.Write(lines)
		c.CountMemory(-len(lines))
	}
}
