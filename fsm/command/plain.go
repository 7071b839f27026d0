package command

import (
	"crypto/sha256"
	"encoding/binary"
)

// PlainID returns the id of the session that plain requests of owner for lock use. It is a hash of
// owner and lock. The prefix provides domain separation from other uses of SHA-256.
func PlainID(owner, lock string) [16]byte {
	h := sha256.New()
	h.Write([]byte("raftlock plain session v1\x00"))
	h.Write(binary.BigEndian.AppendUint64(nil, uint64(len(owner))))
	h.Write([]byte(owner))
	h.Write([]byte(lock))
	return [16]byte(h.Sum(nil))
}
