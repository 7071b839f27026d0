package fsm

import (
	"encoding/binary"
	"unicode/utf8"

	"github.com/raftlock/raftlock/fsm/command"
)

// Snapshots and hashes use the same encoding. It is written by hand, because equal
// states must give equal bytes on every replica (I6), even if the replicas were built
// with different versions of a library. Protobuf does not promise that. Every value has
// exactly one encoding, and Restore refuses any other.

func appendString(b []byte, s string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

func appendBool(b []byte, v bool) []byte {
	if v {
		return append(b, 1)
	}
	return append(b, 0)
}

func appendUvarints(b []byte, vs ...uint64) []byte {
	for _, v := range vs {
		b = binary.AppendUvarint(b, v)
	}
	return b
}

func appendHeader(b []byte, h *header) []byte {
	b = appendUvarints(b, h.index, h.term, uint64(h.version), h.token, h.order, h.attachments)
	b = appendString(b, h.clusterID)
	switch {
	case h.version >= command.VersionSafeDefaults:
		b = appendUvarints(b, uint64(h.voters), h.ticks, h.allRenewedAt, h.raisedFrom, h.leadSeconds) // see formatSafeDefaults
	case h.ticks != 0:
		b = appendUvarints(b, uint64(h.voters), h.ticks, h.allRenewedAt) // see formatTicks
	case h.voters != 0:
		b = appendUvarints(b, uint64(h.voters)) // see formatVoters
	}
	return b
}

// appendTick appends a tick counter as the last field of a record. A 0 is omitted, so that a state
// without ticks is encoded as in the older snapshot formats.
func appendTick(b []byte, stored uint64) []byte {
	if stored == 0 {
		return b
	}
	return appendUvarints(b, stored)
}

func appendSession(b []byte, sess *session) []byte {
	b = append(b, sess.id[:]...)
	b = appendUvarints(b, sess.attachment, sess.incarnation, sess.ttl, sess.ackMark)
	b = appendString(appendString(b, sess.agent), sess.identity)
	b = append(b, sess.secretHash[:]...)
	b = appendBool(b, sess.leaseOnExit)
	b = appendUvarints(b, uint64(len(sess.processes)))
	for _, p := range sess.processes {
		b = appendUvarints(b, uint64(uint32(p.PID)), p.StartTicks, p.PIDNamespace, p.PidfdInode, p.ID)
		b = appendBool(appendBool(appendString(b, p.BootID), p.InitialNamespace), p.Opener)
	}
	b = appendBool(b, sess.plain != nil)
	if sess.plain != nil {
		b = appendString(appendString(b, sess.plain.owner), sess.plain.lock)
		b = appendUvarints(b, sess.plain.lastSeq)
		if sess.plain.acquire != (acquireID{}) {
			return append(appendUvarints(b, sess.renewedAt), sess.plain.acquire[:]...) // see formatSafeDefaults
		}
		b = appendTick(b, sess.renewedAt)
	} else if sess.program != "" {
		b = appendString(b, sess.program) // see formatProgram
	}
	return b
}

// markExtras is a flag in a request's state byte: optional fields (extras) follow at the end of the
// record. A record without the flag is encoded as in snapshot format 1.
const markExtras = 0x10

func appendRequest(b []byte, req *request) []byte {
	b = append(b, req.session[:]...)
	b = appendUvarints(b, req.seq)
	if req.ex != nil {
		return appendExtras(appendWaitOrHold(append(b, byte(req.state)|markExtras), req), req.ex)
	}
	b = append(b, byte(req.state))
	switch req.state {
	case stateWaiting, stateHolding:
		b = appendWaitOrHold(b, req)
	case stateGone:
		b = append(appendString(b, req.lock), req.gone)
	case stateAnswered:
		a := req.details.answer
		b = append(b, byte(a.kind), byte(a.code))
		b = appendUvarints(b, a.attachment, a.incarnation)
	}
	return b
}

func appendWaitOrHold(b []byte, req *request) []byte {
	b = appendString(b, req.lock)
	b = appendUvarints(b, req.token, req.order, uint64(uint32(req.priority)))
	b = appendBool(appendBool(appendBool(b, req.acked), req.revoked), req.uncancellable)
	b = appendUvarints(b, uint64(len(req.metadata())))
	for _, p := range req.metadata() {
		b = appendString(appendString(b, p.key), p.value)
	}
	b = appendUvarints(b, uint64(len(req.requestIDs())))
	for _, r := range req.requestIDs() {
		b = appendString(b, r)
	}
	return b
}

func appendExtras(b []byte, ex *extras) []byte {
	b = appendUvarints(b, uint64(ex.mode), uint64(ex.permits), uint64(ex.number), ex.minTime, uint64(ex.passed), ex.former)
	b = appendBool(b, ex.asked)
	for _, s := range []string{ex.by, ex.reason, ex.owner, ex.agent} {
		b = appendString(b, s)
	}
	if ex.changes > 0 {
		return appendUvarints(b, ex.passedAt, ex.changes) // see formatLong
	}
	return appendTick(b, ex.passedAt)
}

// decoder reads the encoding. After the first error, bad is set and every further value
// is zero.
type decoder struct {
	b   []byte
	bad bool
}

func (d *decoder) fail() {
	d.b, d.bad = nil, true
}

func (d *decoder) uvarint() uint64 {
	v, n := binary.Uvarint(d.b)
	if n <= 0 {
		d.fail()
		return 0
	}
	d.b = d.b[n:]
	return v
}

// optional reads a number at the end of a record, or returns 0 if the record has ended.
func (d *decoder) optional() uint64 {
	if len(d.b) == 0 {
		return 0
	}
	return d.uvarint()
}

func (d *decoder) bytes(n uint64) []byte {
	if n > uint64(len(d.b)) {
		d.fail()
		return nil
	}
	out := d.b[:n]
	d.b = d.b[n:]
	return out
}

func (d *decoder) array16() (out [16]byte) {
	copy(out[:], d.bytes(16))
	return out
}

func (d *decoder) byte() byte {
	if b := d.bytes(1); len(b) == 1 {
		return b[0]
	}
	return 0
}

func (d *decoder) bool() bool { return d.byte() != 0 }

func (d *decoder) string() string {
	b := d.bytes(d.uvarint())
	if !utf8.Valid(b) {
		d.fail()
	}
	return string(b)
}

// count reads the length of a list. A length above limit is an error.
func (d *decoder) count(limit uint64) int {
	n := d.uvarint()
	if n > limit {
		d.fail()
		return 0
	}
	return int(n)
}

func (d *decoder) header(format int) header {
	h := header{index: d.uvarint(), term: d.uvarint(), version: uint32(d.uvarint())}
	h.token, h.order, h.attachments = d.uvarint(), d.uvarint(), d.uvarint()
	h.clusterID = d.string()
	switch {
	case format >= formatSafeDefaults:
		h.voters, h.ticks, h.allRenewedAt = uint32(d.uvarint()), d.uvarint(), d.uvarint()
		h.raisedFrom, h.leadSeconds = d.uvarint(), d.uvarint()
	case format == formatTicks:
		h.voters, h.ticks, h.allRenewedAt = uint32(d.uvarint()), d.uvarint(), d.uvarint()
	case format == formatLong:
		h.voters, h.ticks, h.allRenewedAt = uint32(d.optional()), d.optional(), d.optional()
	case format == formatVoters, format == formatExtras && len(d.b) > 0:
		h.voters = uint32(d.uvarint())
	}
	return h
}

func (d *decoder) session() *session {
	sess := &session{id: d.array16(), attachment: d.uvarint(), incarnation: d.uvarint(), ttl: d.uvarint(), ackMark: d.uvarint()}
	sess.agent, sess.identity = d.string(), d.string()
	copy(sess.secretHash[:], d.bytes(uint64(len(sess.secretHash))))
	sess.leaseOnExit = d.bool()
	for range d.count(command.ProcessesMax) {
		p := Process{PID: int32(uint32(d.uvarint())), StartTicks: d.uvarint(), PIDNamespace: d.uvarint(), PidfdInode: d.uvarint(), ID: d.uvarint()}
		p.BootID, p.InitialNamespace, p.Opener = d.string(), d.bool(), d.bool()
		sess.processes = append(sess.processes, p)
	}
	if d.bool() {
		sess.plain = &plain{owner: d.string(), lock: d.string(), lastSeq: d.uvarint()}
		sess.renewedAt = d.optional()
		if len(d.b) > 0 {
			sess.plain.acquire = d.array16()
		}
	} else if len(d.b) > 0 {
		sess.program = d.string()
	}
	return sess
}

func (d *decoder) request() *request {
	req := &request{session: d.array16(), seq: d.uvarint()}
	state := d.byte()
	if req.state = requestState(state &^ markExtras); state&markExtras != 0 {
		d.requestWithExtras(req)
		return req
	}
	switch req.state {
	case stateWaiting, stateHolding:
		d.waitOrHold(req)
	case stateGone:
		req.lock, req.gone = d.string(), d.byte()
	case stateAnswered:
		a := answer{kind: requestKind(d.byte()), code: command.Code(d.byte())}
		a.attachment, a.incarnation = d.uvarint(), d.uvarint()
		req.details = &details{answer: a}
	case stateAcked:
	default:
		d.fail()
	}
	return req
}

// requestWithExtras reads a request that has optional fields (extras).
func (d *decoder) requestWithExtras(req *request) {
	if !req.waitsOrHolds() && req.state != stateKept {
		d.fail() // what follows is read as zeros
	}
	d.waitOrHold(req)
	ex := &extras{mode: mode(d.uvarint()), permits: uint32(d.uvarint()), number: uint32(d.uvarint())}
	ex.minTime, ex.passed, ex.former = d.uvarint(), uint8(d.uvarint()), d.uvarint()
	ex.asked = d.bool()
	ex.by, ex.reason, ex.owner, ex.agent = d.string(), d.string(), d.string(), d.string()
	ex.passedAt, ex.changes = d.optional(), d.optional()
	req.ex = ex
}

func (d *decoder) waitOrHold(req *request) {
	req.lock = d.string()
	req.token, req.order, req.priority = d.uvarint(), d.uvarint(), int32(uint32(d.uvarint()))
	req.acked, req.revoked, req.uncancellable = d.bool(), d.bool(), d.bool()
	var metadata []pair
	for range d.count(command.MetadataBytesMax) {
		metadata = append(metadata, pair{key: d.string(), value: d.string()})
	}
	var requests []string
	for range d.count(command.PlainRequestsMax) {
		requests = append(requests, d.string())
	}
	req.details = newDetails(metadata, requests)
}
