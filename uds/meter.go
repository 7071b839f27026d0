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

// The memory overhead of grpc-go in addition to the bytes on the wire, rounded up.
const (
	itemBytes = 256      // for a frame or a message in one of its queues
	callBytes = 32 << 10 // for a call, with its goroutines
)

const (
	frameHeaderBytes = 9
	frameBytesMax    = 16 << 10 // grpc-go ends a connection that sends a longer frame
)

// meter wraps a gRPC connection to estimate the memory that grpc-go uses for it, from the HTTP/2
// frame headers in both directions and the message sizes that the codec reports. grpc-go neither
// reports nor limits that memory: it reopens the connection's flow control window as soon as data
// arrives, and a stream's window for a whole message once it has read the length.
type meter struct {
	*conn
	account *limit.Account

	// reader replaces grpc-go's own read buffer, so that the meter never scans ahead of grpc-go. When
	// grpc-go begins a call, the last scanned frame therefore belongs to that call.
	reader  *bufio.Reader
	read    frameScanner
	refused bool // the last call exceeded a limit

	writing sync.Mutex // held during a write; guards written
	written frameScanner

	mu     sync.Mutex // guards the rest, and the counts of each call
	calls  map[uint32]*meteredCall
	newest *meteredCall
	// queued is the memory in grpc-go's write queue for replies to control frames and for cancelled
	// calls. It grows large only if the client does not read.
	queued int
}

// meteredCall is the memory use of one gRPC call, from its first frame until its last one is
// written.
type meteredCall struct {
	// open is the bound of the connection when the call was read. See Departure.
	open  uint64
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
		// Yield after a refused call. A flood of calls on many connections could otherwise delay
		// heartbeats by seconds.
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
	if len(p) < writeBufferBytes { // a partial buffer means that grpc-go's write queue is empty
		done, m.queued = m.queued, 0
	}
	m.mu.Unlock()
	n, err := m.conn.Write(p)
	m.account.Add(-done)
	return n, err
}

// sent subtracts the memory that is freed by writing frame f. The caller holds mu.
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
			// Send the highest stream id, so that the client does not retry calls that may have been served.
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

// end removes the call, and returns the bytes that are still counted for it. The caller holds the
// meter's mutex.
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

// scan consumes p, the connection's next bytes, and calls found for each frame header that p
// completes.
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
