package fsm

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/raftlock/raftlock/fsm/command"
)

// ErrSnapshot is wrapped by Restore's error if the snapshot is invalid, as opposed to a read error.
// No part of such a snapshot may be used.
var ErrSnapshot = errors.New("bad snapshot")

// ErrLater is the ErrSnapshot of a snapshot that is too new for this program, and need not be damaged.
var ErrLater error = laterError{}

type laterError struct{}

func (laterError) Is(target error) bool { return target == ErrSnapshot }

func (laterError) Error() string {
	return "this release cannot read the snapshot: a later version of RaftLock wrote it; install the newer release, and keep the data"
}

// A snapshot consists of a first line that names its format, then records, then the
// SHA-256 of everything before it. A record consists of the length of its payload (4
// bytes), its kind (1 byte) and its payload. The records are, in this order: one header,
// the sessions sorted by id, the requests sorted by session and sequence, and one end
// record with the numbers of sessions and requests.
//
// Any change of a payload's encoding needs a new format. A snapshot has the lowest format that can
// hold the state, so replicas with different versions of the program write the same bytes. An
// unknown format is refused, because reading it could drop part of the state.
const (
	// snapshotMagic is the beginning of the first line. The number of the format and a
	// line feed follow.
	snapshotMagic = "raftlock fsm "
	formatFirst   = 1
	// formatVoters adds the target number of voters, never 0, to the end of the header. It needs
	// cluster version 2.
	formatVoters = 2
	// formatExtras adds optional fields (extras) to waits and holds. The header has the number of
	// voters unless that is 0.
	formatExtras = 3
	// formatTicks has the number of voters and the two tick counters at the end of the header.
	// Sessions and extras can have a stored tick counter.
	formatTicks = 4
	// formatLong allows minimum times of more than a day, and a count of changes at the end of extras.
	// Its header is that of the format that the state would have without them.
	formatLong = 5
	// formatSafeDefaults is the format of every state of cluster version 5. Its header omits no field.
	// A plain session can end with the id of its acquire.
	formatSafeDefaults = 6
	// formatProgram is the format of every state from cluster version 6 on. A client's session can end
	// with its program's name.
	formatProgram = 7

	recordBytesMax = 128 << 10
)

func (v *View) format() int {
	switch {
	case v.version >= command.VersionProgram:
		return formatProgram
	case v.version >= command.VersionSafeDefaults:
		return formatSafeDefaults
	case v.longCount > 0:
		return formatLong
	case v.ticks > 0:
		return formatTicks
	case v.extrasCount > 0:
		return formatExtras
	case v.voters != 0:
		return formatVoters
	}
	return formatFirst
}

func firstLine(format int) string { return fmt.Sprintf("%s%d\n", snapshotMagic, format) }

const (
	// These record types are part of the released format: never change them.
	recordHeader  = 'h'
	recordSession = 's'
	recordRequest = 'u'
	recordEnd     = 'e'
)

// Snapshot writes the view to w. Equal states write equal bytes. If it returns an
// error, the error comes from w, and what was written so far is not a valid snapshot.
// Snapshot may then be called again.
func (v *View) Snapshot(w io.Writer) error {
	sum := sha256.New()
	out := bufio.NewWriterSize(io.MultiWriter(w, sum), 64<<10)
	out.WriteString(firstLine(v.format())) // a bufio.Writer keeps its first error, and Flush returns it
	writeRecord(out, recordHeader, appendHeader(nil, &v.header))
	var buffer []byte // each record is encoded in the same memory
	more := true
	record := func(kind byte, payload []byte) bool {
		buffer = payload
		more = writeRecord(out, kind, payload)
		return more
	}
	v.sessions.Scan(func(sess *session) bool { return record(recordSession, appendSession(buffer[:0], sess)) })
	requests := 0
	v.requests.Scan(func(req *request) bool {
		requests++
		return more && record(recordRequest, appendRequest(buffer[:0], req))
	})
	writeRecord(out, recordEnd, appendUvarints(nil, uint64(v.sessions.Len()), uint64(requests)))
	if err := out.Flush(); err != nil {
		return fmt.Errorf("write snapshot: %w", err)
	}
	if _, err := w.Write(sum.Sum(nil)); err != nil {
		return fmt.Errorf("write snapshot: %w", err)
	}
	return nil
}

func writeRecord(w *bufio.Writer, kind byte, payload []byte) bool {
	var head [5]byte
	binary.BigEndian.PutUint32(head[:], uint32(len(payload)))
	head[4] = kind
	w.Write(head[:])
	_, err := w.Write(payload)
	return err == nil
}

// Restore reads a whole snapshot and returns the state that it was taken from. An error either
// wraps ErrSnapshot or comes from r. It never returns a partial state.
func Restore(r io.Reader) (*State, error) {
	in := newChecksumReader(r)
	format, err := in.format()
	if err != nil {
		return nil, err
	}
	s := New()
	if err := s.restoreRecords(in, format); err != nil {
		return nil, err
	}
	if err := in.end(); err != nil {
		return nil, err
	}
	if needed := s.Peek().format(); format != needed && max(format, needed) >= formatSafeDefaults {
		return nil, fmt.Errorf("%w: its cluster version %d does not match format %d", ErrSnapshot, s.version, format)
	}
	if format < formatSafeDefaults && (format == formatLong) != (s.longCount > 0) {
		return nil, fmt.Errorf("%w: its minimum times do not match format %d", ErrSnapshot, format)
	}
	if err := s.check(); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrSnapshot, err)
	}
	return s, nil
}

// Verify reads a whole snapshot, compares its checksum, and returns the index of the last entry
// that it includes. Unlike Restore it needs little memory, and does not decode sessions and
// requests. It returns the same kinds of errors as Restore.
func Verify(r io.Reader) (index uint64, err error) {
	in := newChecksumReader(r)
	format, err := in.format()
	if err != nil {
		return 0, err
	}
	for {
		kind, payload, err := in.record()
		switch {
		case err != nil:
			return 0, err
		case kind == recordHeader:
			d := &decoder{b: payload}
			index = d.header(format).index
		case kind == recordEnd:
			return index, in.end()
		}
	}
}

// restoreRecords reads all records, up to and including the end record. Keys must be strictly
// increasing, which also rules out duplicates.
func (s *State) restoreRecords(in *checksumReader, format int) error {
	var last request
	var again []byte
	var sess *session // the session of the last record
	seen := false
	for {
		kind, payload, err := in.record()
		if err != nil {
			return err
		}
		d := &decoder{b: payload}
		if !seen && kind != recordHeader || seen && kind == recordHeader {
			return fmt.Errorf("%w: the header record is missing or repeated", ErrSnapshot)
		}
		switch kind {
		case recordHeader:
			s.header, seen = d.header(format), true
			again = appendHeader(again[:0], &s.header)
		case recordSession:
			sess = d.session()
			again = appendSession(again[:0], sess)
			if top, some := s.sessions.Max(); s.requests.Len() > 0 || some && !sessionLess(top, sess) {
				return fmt.Errorf("%w: sessions out of order", ErrSnapshot)
			}
			s.restoreSession(sess)
		case recordRequest:
			req := d.request()
			again = appendRequest(again[:0], req)
			if s.requests.Len() > 0 && !requestLess(&last, req) {
				return fmt.Errorf("%w: requests out of order", ErrSnapshot)
			}
			last = *req
			if sess == nil || sess.id != req.session {
				sess = s.session(req.session)
			}
			if err := s.restoreRequest(sess, req); err != nil {
				return err
			}
		case recordEnd:
			return s.restoreEnd(d)
		}
		if d.bad || len(d.b) > 0 || !bytes.Equal(again, payload) {
			return fmt.Errorf("%w: a record of kind %q is malformed", ErrSnapshot, kind)
		}
	}
}

func (s *State) restoreEnd(d *decoder) error {
	sessions, requests := d.uvarint(), d.uvarint()
	if d.bad || len(d.b) > 0 || sessions != uint64(s.sessions.Len()) || requests != uint64(s.requests.Len()) {
		return fmt.Errorf("%w: the numbers of sessions and requests do not match the end record", ErrSnapshot)
	}
	return nil
}

func (s *State) restoreSession(sess *session) {
	s.sessions.Set(sess)
	s.countSession(sess, 1)
	s.charge(sess.identity, RecordBytes)
	s.identities[sess.identity]++
	if sess.plain != nil {
		s.plains++
	}
}

// restoreRequest adds a request and counts it. Restore checks the invariants afterwards.
func (s *State) restoreRequest(sess *session, req *request) error {
	taken := (req.state == stateHolding || req.state == stateKept) && !s.restorePlace(req)
	if taken {
		return fmt.Errorf("%w: lock %q has conflicting holders", ErrSnapshot, req.lock)
	}
	if req.state == stateKept {
		s.putRequest(req)
		return nil
	}
	if sess == nil {
		return fmt.Errorf("%w: a request belongs to session %x, which is missing", ErrSnapshot, req.session)
	}
	if req.acked || req.state == stateAcked {
		sess.ackedAbove++
	}
	switch req.state {
	case stateWaiting:
		l := s.lock(req.lock)
		if l.name == "" {
			l.name = req.lock
		}
		req.lock = l.name
		l.waiters++
		s.setLock(l)
		sess.waits++
	case stateHolding:
		sess.holds++
		if req.revoked {
			s.revoked++
		}
	case stateGone, stateAnswered:
		sess.answers++
	}
	s.putRequest(req)
	return nil
}

// restorePlace reports whether a hold is compatible with the holds that were restored before it.
func (s *State) restorePlace(hold *request) bool {
	l := s.lock(hold.lock)
	return l.free() || l.hold == nil && s.firstHold(l).mode() == hold.mode()
}

// checksumReader is a reader that also computes the checksum of what it has read.
type checksumReader struct {
	r   *bufio.Reader
	sum interface {
		io.Writer
		Sum([]byte) []byte
	}
	buffer []byte
}

func newChecksumReader(r io.Reader) *checksumReader {
	return &checksumReader{r: bufio.NewReaderSize(r, 64<<10), sum: sha256.New()}
}

// read returns the next n bytes. They are valid until the next call of read.
func (in *checksumReader) read(n int) ([]byte, error) {
	if cap(in.buffer) < n {
		in.buffer = make([]byte, n)
	}
	b := in.buffer[:n]
	if _, err := io.ReadFull(in.r, b); err != nil {
		return nil, err
	}
	in.sum.Write(b)
	return b, nil
}

// format reads the first line.
func (in *checksumReader) format() (int, error) {
	line, err := in.read(len(firstLine(formatFirst)))
	if err != nil {
		return 0, readFailure("start", err)
	}
	for format := formatFirst; format <= formatProgram; format++ {
		if string(line) == firstLine(format) {
			return format, nil
		}
	}
	switch rest, ours := bytes.CutPrefix(line, []byte(snapshotMagic)); {
	case !ours:
		return 0, fmt.Errorf("%w: RaftLock did not write it", ErrSnapshot)
	case rest[1] == '\r':
		return 0, fmt.Errorf("%w: it is damaged, because its line ends were converted, as by ssh -t or kubectl exec -t: copy it again in binary form", ErrSnapshot)
	case '1' <= rest[0] && rest[0] <= '9' && (rest[1] == '\n' || '0' <= rest[1] && rest[1] <= '9'):
		return 0, ErrLater
	}
	return 0, fmt.Errorf("%w: its first line is damaged: %q", ErrSnapshot, line)
}

func (in *checksumReader) record() (kind byte, payload []byte, err error) {
	head, err := in.read(5)
	if err != nil {
		return 0, nil, readFailure("record", err)
	}
	n := binary.BigEndian.Uint32(head)
	if kind = head[4]; n > recordBytesMax {
		return 0, nil, fmt.Errorf("%w: a record has %d bytes, the limit is %d", ErrSnapshot, n, recordBytesMax)
	}
	if payload, err = in.read(int(n)); err != nil {
		return 0, nil, readFailure("record", err)
	}
	if kind != recordHeader && kind != recordSession && kind != recordRequest && kind != recordEnd {
		return 0, nil, fmt.Errorf("%w: record of unknown kind %q", ErrSnapshot, kind)
	}
	return kind, payload, nil
}

// end reads the checksum, after which nothing may follow.
func (in *checksumReader) end() error {
	want := in.sum.Sum(nil)
	got, err := in.read(len(want))
	if err != nil {
		return readFailure("checksum", err)
	}
	if !bytes.Equal(got, want) {
		return fmt.Errorf("%w: checksum does not match", ErrSnapshot)
	}
	if _, err := in.r.ReadByte(); err == nil {
		return fmt.Errorf("%w: unexpected data after the checksum", ErrSnapshot)
	} else if err != io.EOF {
		return readFailure("end", err)
	}
	return nil
}

// readFailure returns ErrSnapshot if the snapshot ended early, and the reader's own
// error if reading failed.
func readFailure(at string, err error) error {
	if err == io.EOF || err == io.ErrUnexpectedEOF {
		return fmt.Errorf("%w: ended early (while reading its %s)", ErrSnapshot, at)
	}
	return fmt.Errorf("read snapshot (%s): %w", at, err)
}

// answersHighest is the upper limit of a session's unacknowledged answers. New requests stop adding
// answers at AnswersResumeMax, but each existing wait or hold can still end and add one.
const answersHighest = command.AnswersResumeMax + command.WaitsAndHoldsMax
