package hraft

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"
)

// On a connection for appends, the server that accepted it first sends appendsGreeting. Then the
// other server sends a request, waits for its answer, and so on. Each message starts with a
// two-byte big-endian length, which does not count these two bytes. A number is a varint. A text is
// its length, and then its bytes.
//
//	request  header, term, leader (text), index and term of the previous entry, commit index,
//	         and up to the end of the message the entries (entry_format.go)
//	answer   header, term, last index, success (0 or 1), no back-off (0 or 1), error (text)
//	header   protocol version, id (text), address (text)
//
// Agents of different versions talk to each other, so this format never changes. Another format
// needs another greeting.
const appendsGreeting = "appends 1\n"

const (
	lengthBytes = 2
	// messageMax is the size of the largest message, with its length.
	messageMax = lengthBytes + 1<<16 - 1
)

// errMalformed means that a message is truncated or has trailing bytes.
var errMalformed = errors.New("malformed AppendEntries message")

// putRequest encodes a request, reusing buffer if possible. It returns false if the request exceeds
// messageMax.
func putRequest(buffer []byte, q *raft.AppendEntriesRequest) ([]byte, bool) {
	m := beginMessage(buffer, q.RPCHeader)
	m = putText(putNumbers(m, q.Term), q.Leader) //lint:ignore SA1019 the library still fills it in
	m = putNumbers(m, q.PrevLogEntry, q.PrevLogTerm, q.LeaderCommitIndex)
	for _, l := range q.Entries {
		at, size := len(m), entrySize(l)
		if at+size > messageMax {
			return m, false
		}
		m = slices.Grow(m, size)[:at+size]
		putEntry(m[at:], l)
	}
	return endMessage(m), len(m) <= messageMax
}

// getRequest decodes a request from readMessage. It copies the bytes, so the caller may reuse m.
func getRequest(m []byte) (*raft.AppendEntriesRequest, error) {
	f := fields{rest: m}
	q := &raft.AppendEntriesRequest{
		RPCHeader: f.header(), Term: f.number(), Leader: f.text(), //lint:ignore SA1019 see putRequest
		PrevLogEntry: f.number(), PrevLogTerm: f.number(), LeaderCommitIndex: f.number(),
	}
	for beginsWithEntry(f.rest) {
		l := new(raft.Log)
		f.rest = f.rest[getEntry(f.rest, l):]
		q.Entries = append(q.Entries, l)
	}
	return q, f.end()
}

// putAnswer encodes raft's response, reusing buffer if possible.
func putAnswer(buffer []byte, answer raft.RPCResponse) []byte {
	a, ok := answer.Response.(*raft.AppendEntriesResponse)
	if !ok { // raft has refused the request's protocol version, and gives only an error
		a = new(raft.AppendEntriesResponse)
	}
	var failure []byte
	if answer.Error != nil {
		failure = fmt.Appendf(nil, "%.256s", answer.Error)
	}
	m := putNumbers(beginMessage(buffer, a.RPCHeader), a.Term, a.LastLog, numberOf(a.Success), numberOf(a.NoRetryBackoff))
	return endMessage(putText(m, failure))
}

// getAnswer decodes a response from readMessage into a. It returns the remote server's error, if
// any.
func getAnswer(m []byte, a *raft.AppendEntriesResponse) error {
	f := fields{rest: m}
	got := raft.AppendEntriesResponse{
		RPCHeader: f.header(), Term: f.number(), LastLog: f.number(), Success: f.number() == 1, NoRetryBackoff: f.number() == 1,
	}
	failure := f.text()
	if err := f.end(); err != nil {
		return err
	}
	if *a = got; len(failure) > 0 {
		return errors.New(string(failure))
	}
	return nil
}

// readMessage returns the next message without its length. The result points into r's buffer and
// is valid until the next read. The buffer must be large enough for the message.
func readMessage(r *bufio.Reader) ([]byte, error) {
	m, err := r.Peek(lengthBytes)
	if err == nil {
		m, err = r.Peek(lengthBytes + int(binary.BigEndian.Uint16(m)))
	}
	if err != nil {
		return nil, err
	}
	_, err = r.Discard(len(m))
	return m[lengthBytes:], err
}

func beginMessage(buffer []byte, h raft.RPCHeader) []byte {
	m := putNumbers(append(buffer[:0], make([]byte, lengthBytes)...), uint64(h.ProtocolVersion))
	return putText(putText(m, h.ID), h.Addr)
}

func endMessage(m []byte) []byte {
	binary.BigEndian.PutUint16(m, uint16(len(m)-lengthBytes))
	return m
}

func putNumbers(m []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		m = binary.AppendUvarint(m, n)
	}
	return m
}

func putText(m, text []byte) []byte { return append(putNumbers(m, uint64(len(text))), text...) }

func numberOf(b bool) uint64 {
	if b {
		return 1
	}
	return 0
}

// fields reads the fields of a message, one after the other.
type fields struct {
	rest    []byte
	missing bool // a field was truncated
}

func (f *fields) number() uint64 {
	n, size := binary.Uvarint(f.rest)
	if size <= 0 {
		f.missing = true
		return 0
	}
	f.rest = f.rest[size:]
	return n
}

func (f *fields) text() []byte {
	size := f.number()
	if size > uint64(len(f.rest)) {
		f.missing = true
		return nil
	}
	text := bytes.Clone(f.rest[:size])
	f.rest = f.rest[size:]
	return text
}

func (f *fields) header() raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersion(f.number()), ID: f.text(), Addr: f.text()}
}

// end returns an error unless the message had exactly the fields that were read.
func (f *fields) end() error {
	if f.missing || len(f.rest) > 0 {
		return errMalformed
	}
	return nil
}
