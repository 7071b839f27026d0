package link

import (
	"bytes"
	"cmp"
	"io"
	"net"
	"testing"
	"time"

	"golang.org/x/net/http2"
)

// silence is a connection that sends the given bytes and then nothing more.
type silence struct {
	net.Conn
	said   *bytes.Reader
	closed bool
}

func (s *silence) Read(p []byte) (int, error)  { return s.said.Read(p) }
func (s *silence) SetDeadline(time.Time) error { return nil }
func (s *silence) Close() error                { s.closed = true; return nil }

// FuzzMux: whatever bytes a connection begins with, it is either closed or given to one
// of the listeners. That one can then read all the bytes that belong to its protocol.
func FuzzMux(f *testing.F) {
	for _, said := range []string{"", "rft", "rft\x01", "rft\x01\x00", "rft\x01\x01s", "rft\x01\x01sbytes", "rft\x01\xffs", "rft\x02\x01s", "rft\x02\x01t", "rft\x03\x01s", http2.ClientPreface, "\x16\x03\x01"} {
		f.Add([]byte(said))
	}
	f.Fuzz(func(t *testing.T, said []byte) {
		m := NewMux(&brokenListener{}, "s", nil)
		_, _ = m.Raft(RaftLibrary), m.Raft(RaftAppends) // a server runs
		conn := &silence{said: bytes.NewReader(said)}
		m.route(t.Context(), conn, func() {})
		want, rest := m.links, said
		if len(said) < len(RaftLibrary) {
			want = nil
		} else if want = cmp.Or(m.raft[Protocol(said[:len(RaftLibrary)])], want); want != m.links {
			var isForUs bool
			if rest, isForUs = bytes.CutPrefix(said[len(RaftLibrary):], []byte("\x01s")); !isForUs {
				want = nil
			}
		}
		for _, l := range []*protocolListener{m.links, m.raft[RaftLibrary], m.raft[RaftAppends]} {
			if has := len(l.backlog) > 0; has != (l == want) {
				t.Fatalf("%q is in the wrong backlog", said)
			}
		}
		if want == nil {
			if !conn.closed {
				t.Errorf("%q: nobody has it, and it is not closed", said)
			}
			return
		}
		took := <-want.backlog
		if got, err := io.ReadAll(took); err != nil || !bytes.Equal(got, rest) || conn.closed {
			t.Errorf("%q: %q is left, %v, closed: %v", said, got, err, conn.closed)
		}
	})
}
