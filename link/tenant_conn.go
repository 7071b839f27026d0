package link

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"google.golang.org/protobuf/encoding/protodelim"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/raftlock/raftlock/link/linkpb"
)

// A connection to the tenants' port carries protobuf messages, each after its length: a Login, a
// DownBatch with the Welcome, and then batches of frames. An empty UpBatch is a ping, and an empty
// DownBatch answers it.
const (
	// TenantBytesMax is the maximum size of a batch from a tenant's sidecar.
	TenantBytesMax = 256 << 10
	// loginBytesMax is the maximum size of a Login.
	loginBytesMax = 16 << 10
	// silenceMax is how long one read or write may take. A sidecar pings if it has sent nothing for
	// pingAfter.
	silenceMax = 30 * time.Second
	// wastePause is how long the leader does not read a link after a ping, or after a batch that is
	// mostly padding. No quota counts those.
	wastePause = 250 * time.Millisecond
	// paddingMax is how many bytes of a batch may be unknown or repeated fields, without that pause.
	paddingMax = 1 << 10
	// readBufferBytes is enough for a heartbeat or an acquire. TLS has a buffer of its own.
	readBufferBytes = 512
)

// messageConn reads and writes messages. After an error, it is closed.
type messageConn struct {
	conn    net.Conn
	in      *bufio.Reader
	writing chan struct{} // capacity 1: full during a write

	once   sync.Once
	closed chan struct{}
	why    error // set before closed is closed
}

func newMessageConn(conn net.Conn) *messageConn {
	return &messageConn{conn: conn, in: bufio.NewReaderSize(conn, readBufferBytes), writing: make(chan struct{}, 1), closed: make(chan struct{})}
}

// read reads one message without its unknown fields, and returns how many bytes it took.
func (c *messageConn) read(m proto.Message, bytesMax int64, timeout time.Duration) (int, error) {
	_ = c.conn.SetReadDeadline(time.Now().Add(timeout))
	in := &countingReader{Reader: c.in}
	err := protodelim.UnmarshalOptions{MaxSize: bytesMax, UnmarshalOptions: proto.UnmarshalOptions{DiscardUnknown: true}}.UnmarshalFrom(in, m)
	switch {
	case errors.Is(err, proto.Error):
		c.end(fmt.Errorf("%w: %w", ErrInvalid, err))
	case err != nil:
		c.end(fmt.Errorf("%w: %w", ErrClosed, err))
	}
	select {
	case <-c.closed: // the buffer may still have had a message
		return 0, c.why
	default:
		return in.bytes, nil
	}
}

type countingReader struct {
	*bufio.Reader
	bytes int
}

func (r *countingReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	r.bytes += n
	return n, err
}

func (c *messageConn) write(m proto.Message) error {
	size := proto.Size(m)
	message := protowire.AppendVarint(make([]byte, 0, protowire.SizeBytes(size)), uint64(size))
	message, err := proto.MarshalOptions{UseCachedSize: true}.MarshalAppend(message, m)
	if err != nil {
		return c.end(fmt.Errorf("%w: %w", ErrInvalid, err))
	}
	c.writing <- struct{}{}
	defer func() { <-c.writing }()
	_ = c.conn.SetWriteDeadline(time.Now().Add(silenceMax))
	if _, err := c.conn.Write(message); err != nil {
		return c.end(fmt.Errorf("%w: %w", ErrClosed, err))
	}
	return nil
}

func (c *messageConn) Close() { _ = c.end(ErrClosed) }

// end closes the connection, and returns the first reason for closing it.
func (c *messageConn) end(why error) error {
	c.once.Do(func() {
		c.why = why
		close(c.closed)
		_ = c.conn.Close()
	})
	return c.why
}

// tenantUpConn is the sidecar's end of a tenant's link.
type tenantUpConn struct {
	*messageConn
	idle  *time.Timer   // pings after pingAfter without a Send
	heard chan struct{} // capacity 1: signals that a message arrived
}

func (u *tenantUpConn) Send(frames []*Up) error {
	batches, err := splitAt(frames, TenantBytesMax)
	if err != nil {
		return err
	}
	for _, b := range batches {
		if err := u.send(b); err != nil {
			return err
		}
	}
	return nil
}

func (u *tenantUpConn) send(frames []*Up) error {
	err := u.write(&linkpb.UpBatch{Frames: frames})
	if err == nil {
		u.idle.Reset(pingAfter)
	}
	return err
}

func (u *tenantUpConn) ping() { _ = u.send(nil) }

func (u *tenantUpConn) Recv() ([]*Down, error) {
	for {
		b := new(linkpb.DownBatch)
		if _, err := u.read(b, MessageBytesMax, silenceMax); err != nil {
			return nil, err
		}
		if err := checkBatch(b.Frames, b.Welcome != nil, CheckDown); err != nil {
			return nil, u.end(err)
		}
		select {
		case u.heard <- struct{}{}:
		default:
		}
		if len(b.Frames) > 0 {
			return b.Frames, nil
		}
	}
}

// Ping returns when any message arrives. Somebody has to call Recv meanwhile.
func (u *tenantUpConn) Ping(ctx context.Context) {
	select {
	case <-u.heard:
	default:
	}
	go u.ping() // the write may outlast ctx, but not the connection or silenceMax
	select {
	case <-u.heard:
	case <-u.closed:
	case <-ctx.Done():
	}
}

func (u *tenantUpConn) Close() {
	u.messageConn.Close()
	u.idle.Stop()
}

// tenantDownConn is the leader's end of a tenant's link.
type tenantDownConn struct{ *messageConn }

func (c tenantDownConn) Send(frames []*Down) error {
	batches, err := split(frames)
	if err != nil {
		return err
	}
	for _, b := range batches {
		if err := c.write(&linkpb.DownBatch{Frames: b}); err != nil {
			return err
		}
	}
	return nil
}

func (c tenantDownConn) Recv() ([]*Up, error) {
	for {
		b := new(linkpb.UpBatch)
		size, err := c.read(b, TenantBytesMax, silenceMax)
		if err != nil {
			return nil, err
		}
		if err := checkBatch(b.Frames, b.Hello != nil, CheckUp); err != nil {
			return nil, c.end(err)
		}
		ping := len(b.Frames) == 0
		if ping {
			_ = c.write(new(linkpb.DownBatch)) // after an error, the pause ends at once
		}
		if ping || size > paddingMax && size > proto.Size(b)+paddingMax {
			select {
			case <-time.After(wastePause):
			case <-c.closed:
				return nil, c.why
			}
		}
		if !ping {
			return b.Frames, nil
		}
	}
}
