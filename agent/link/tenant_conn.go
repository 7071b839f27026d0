package link

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"google.golang.org/protobuf/encoding/protodelim"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/internal/sleep"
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
	// pingPause is how long the leader does not read a link after a ping, which no quota counts.
	pingPause = 250 * time.Millisecond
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

// read reads one message without its unknown fields.
func (c *messageConn) read(m proto.Message, bytesMax int64, timeout time.Duration) error {
	_ = c.conn.SetReadDeadline(time.Now().Add(timeout))
	err := protodelim.UnmarshalOptions{MaxSize: bytesMax, UnmarshalOptions: proto.UnmarshalOptions{DiscardUnknown: true}}.UnmarshalFrom(c.in, m)
	switch {
	case errors.Is(err, proto.Error):
		c.end(fmt.Errorf("%w: %w", ErrInvalid, err))
	case err != nil:
		c.end(fmt.Errorf("%w: %w", ErrClosed, err))
	}
	select {
	case <-c.closed: // the buffer may still have had a message
		return c.why
	default:
		return nil
	}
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
		if err := u.read(b, MessageBytesMax, silenceMax); err != nil {
			return nil, err
		}
		if err := checkBatch(b.Frames, b.Welcome != nil, CheckDown); err != nil {
			return nil, u.end(err)
		}
		sleep.Wake(u.heard)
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

func (c tenantDownConn) NextBytes() (int, error) {
	_ = c.conn.SetReadDeadline(time.Now().Add(silenceMax))
	for n := 1; n <= binary.MaxVarintLen64; n++ {
		length, err := c.in.Peek(n)
		if err != nil {
			return 0, c.end(fmt.Errorf("%w: %w", ErrClosed, err))
		}
		if bytes, used := protowire.ConsumeVarint(length); used > 0 && bytes <= TenantBytesMax {
			return int(bytes), nil
		} else if used > 0 {
			break
		}
	}
	return 0, c.end(fmt.Errorf("%w: a batch may have at most %d bytes", ErrInvalid, TenantBytesMax))
}

func (c tenantDownConn) Recv() ([]*Up, error) {
	b := new(linkpb.UpBatch)
	if err := c.read(b, TenantBytesMax, silenceMax); err != nil {
		return nil, err
	}
	if err := checkBatch(b.Frames, b.Hello != nil, CheckUp); err != nil {
		return nil, c.end(err)
	}
	if len(b.Frames) == 0 {
		_ = c.write(new(linkpb.DownBatch)) // after an error, the pause ends at once
		select {
		case <-time.After(pingPause):
		case <-c.closed:
			return nil, c.why
		}
	}
	return b.Frames, nil
}
