package fsm

import (
	"crypto/sha256"
	"encoding/binary"
)

// Hash returns a hash of the state. Tests compare the hashes of replicas at equal indexes. The
// hash depends on the state alone, so it is the same after a restore. The first call walks
// through the whole state, and later ones are cheap. Hash must not be called during Apply.
func (s *State) Hash() uint64 {
	s.startHashing()
	return s.sum + hashHeader(&s.header)
}

// startHashing hashes all sessions and requests on its first call; Apply then keeps the hashes up
// to date. Hashing is lazy because production agents never need it.
func (s *State) startHashing() {
	if s.hashing {
		return
	}
	s.hashing = true
	s.sessions.Scan(func(sess *session) bool {
		sess.hash = hashSession(sess) // no race: views share sess, but never read hash
		s.sum += sess.hash
		return true
	})
	s.requests.Scan(func(req *request) bool {
		req.hash = hashRequest(req)
		s.sum += req.hash
		return true
	})
}

func hashSession(sess *session) uint64 {
	var buffer [320]byte // enough for a session with one process
	return hashBytes('s', appendSession(buffer[:0], sess))
}

func hashRequest(req *request) uint64 {
	var buffer [160]byte
	return hashBytes('u', appendRequest(buffer[:0], req))
}

func hashHeader(h *header) uint64 { return hashBytes('h', appendHeader(nil, h)) }

// hashBytes uses a strong hash because State.sum adds the hashes up. With a weak hash,
// two states with different elements could have the same sum.
func hashBytes(kind byte, b []byte) uint64 {
	sum := sha256.Sum256(append(b, kind))
	return binary.LittleEndian.Uint64(sum[:])
}
