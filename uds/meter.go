package uds

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"math"
	"runtime"
	"sync"

	"golang.org/x/net/http2"

	"github.com/raftlock/raftlock/uds/limit"
)

// What grpc-go keeps in addition to the bytes on the wire, rounded up.
const (
	itemBytes = 256      // for a frame or a message in one of its queues
	callBytes = 32 << 10 // for a call, with its goroutines
)

const (
	frameHeaderBytes = 9
	frameBytesMax    = 16 << 10 // grpc-go ends a connection that sends a longer frame
)

// meter is a gRPC connection that counts the memory that grpc-go keeps for it. grpc-go has no
// limit on that, and does not report it: its window for the connection opens again as soon as
// data arrives, and a message's length prefix opens the call's window for the whole message. So
// the meter follows the headers of the HTTP/2 frames in both directions. The codec tells it when
// a message is decoded or encoded.
type meter struct {
	*conn
	account *limit.Account

	// The server turns grpc-go's read buffer off. So when grpc-go begins a call, the last
	// frame that the meter has seen belongs to that call.
	reader  *bufio.Reader
	read    frameScanner
	refused bool // the last call exceeded a limit

	writing sync.Mutex // held during a write; guards written
	written frameScanner

	mu     sync.Mutex // guards the rest, and the counts of each call
	calls  map[uint32]*meteredCall
	newest *meteredCall
	// queued counts what waits for grpc-go's writer: frames that it has to answer, and calls that
	// the client has cancelled. That is a lot only if the client does not read.
	queued int
}

// meteredCall is what is counted for one call, from its first frame until its last one is written.
type meteredCall struct {
	meter *meter
	id    uint32
	// These are set before the call's handler begins.
	refusal    error // why the call must not be served
	compressed bool

	ended   bool
	bytes   int // the total, including decoded, in and out
	decoded int // the last request
	in, out backlog
}

// backlog is data that waits in a queue of grpc-go.
type backlog struct{ wire, cost int }

// add adds a frame or a message of n bytes, and returns its cost.
func (b *backlog) add(n int) int {
	b.wire += n
	b.cost += n + itemBytes
	return n + itemBytes
}

// take removes up to n bytes, and returns their share of the cost.
func (b *backlog) take(n int) int {
	cost := b.cost
	if n < b.wire {
		cost = int(int64(b.cost) * int64(n) / int64(b.wire))
	}
	b.wire, b.cost = max(0, b.wire-n), b.cost-cost
	return cost
}

func newMeter(c *conn, memory *limit.Memory) *meter {
	m := &meter{
		conn: c, reader: bufio.NewReaderSize(c, readBufferBytes), read: frameScanner{skip: len(http2.ClientPreface)},
		calls: make(map[uint32]*meteredCall),
	}
	m.account = memory.Open(c.peer.Identity(), m.disconnect)
	return m
}

// Read implements net.Conn.
func (m *meter) Read(p []byte) (int, error) {
	if m.refused {
		// A flood of calls on many connections would otherwise keep heartbeats waiting for seconds.
		m.refused = false
		runtime.Gosched()
	}
	n, err := m.reader.Read(p)
	m.read.scan(p[:n], m.received)
	return n, err
}

func (m *meter) received(f http2.FrameHeader) {
	m.mu.Lock()
	defer m.mu.Unlock()
	c, length := m.calls[f.StreamID], min(int(f.Length), frameBytesMax)
	switch {
	case f.Type == http2.FrameHeaders && c == nil:
		m.newest = &meteredCall{meter: m, id: f.StreamID}
		m.calls[f.StreamID] = m.newest
		m.newest.count(callBytes)
	case f.Type == http2.FrameData && c != nil:
		c.count(c.in.add(length))
	case f.Type == http2.FrameRSTStream && c != nil:
		m.queued += c.end()
	default:
		m.queued += length + itemBytes
		m.account.Add(length + itemBytes)
	}
}

// Write implements net.Conn.
func (m *meter) Write(p []byte) (int, error) {
	m.writing.Lock()
	defer m.writing.Unlock()
	m.mu.Lock()
	m.written.scan(p, m.sent)
	done := 0
	if len(p) < writeBufferBytes { // grpc-go flushes a buffer that is not full only when its queue is empty
		done, m.queued = m.queued, 0
	}
	m.mu.Unlock()
	n, err := m.conn.Write(p)
	m.account.Add(-done)
	return n, err
}

// sent stops counting what a written frame frees. The caller holds mu.
func (m *meter) sent(f http2.FrameHeader) {
	switch c := m.calls[f.StreamID]; {
	case c == nil:
	case f.Type == http2.FrameData:
		c.count(-c.out.take(int(f.Length)))
	case f.Type == http2.FrameRSTStream, f.Type == http2.FrameHeaders && f.Flags.Has(http2.FlagHeadersEndStream):
		m.account.Add(-c.end())
	}
}

// Close implements net.Conn.
func (m *meter) Close() error {
	m.account.Close()
	return m.conn.Close()
}

// disconnect closes the connection. First it sends the reason in a GOAWAY, unless that would block.
func (m *meter) disconnect(reason string) {
	if m.writing.TryLock() {
		defer m.writing.Unlock()
		if m.written.between() {
			var frame bytes.Buffer
			// With the highest id, the client must assume that each of its calls was served.
			_ = http2.NewFramer(&frame, nil).WriteGoAway(math.MaxInt32, http2.ErrCodeEnhanceYourCalm, []byte(reason))
			m.tryWrite(frame.Bytes())
		}
	}
	_ = m.conn.Close()
}

// count adds n bytes to the call. It reports false if the call or its connection has ended. The
// caller holds the meter's mutex.
func (c *meteredCall) count(n int) bool {
	if c.ended {
		return false
	}
	c.bytes += n
	return c.meter.account.Add(n)
}

// add is count for callers that do not hold the mutex.
func (c *meteredCall) add(n int) bool {
	c.meter.mu.Lock()
	defer c.meter.mu.Unlock()
	return c.count(n)
}

// end forgets the call, and returns what is still counted for it. The caller holds the meter's mutex.
func (c *meteredCall) end() int {
	c.ended = true
	delete(c.meter.calls, c.id)
	return c.bytes
}

// frameScanner finds the frame headers in one direction of an HTTP/2 connection.
type frameScanner struct {
	skip   int // bytes before the next header
	header [frameHeaderBytes]byte
	have   int // bytes of header
}

// scan calls found for each header that ends in p, the next bytes of the connection.
func (s *frameScanner) scan(p []byte, found func(http2.FrameHeader)) {
	for len(p) > s.skip {
		n := copy(s.header[s.have:], p[s.skip:])
		p, s.skip = p[s.skip+n:], 0
		if s.have += n; s.have == frameHeaderBytes {
			length := binary.BigEndian.Uint32(s.header[:]) >> 8
			s.have, s.skip = 0, int(length)
			found(http2.FrameHeader{
				Length: length, Type: http2.FrameType(s.header[3]), Flags: http2.Flags(s.header[4]),
				StreamID: binary.BigEndian.Uint32(s.header[5:]) & math.MaxInt32,
			})
		}
	}
	s.skip -= len(p)
}

// between reports whether the last frame is complete.
func (s *frameScanner) between() bool { return s.skip == 0 && s.have == 0 }
