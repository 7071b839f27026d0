package link

import (
	"crypto/sha256"
	"encoding/binary"
)

// Incarnation returns the incarnation of the tenant's sidecar that knows this secret. It is never 0.
func Incarnation(secret []byte) uint64 {
	sum := sha256.Sum256(secret)
	return max(binary.BigEndian.Uint64(sum[:]), 1)
}
