// Package plainowner names the owner of a plain lock whose caller has chosen none.
package plainowner

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"
)

const (
	prefix    = "auto-"
	hashBytes = 12
)

// Of returns the owner for the acquire with this request id, so that a repeat needs only the id. It
// is a hash, because others can read the owner, and the id would give them the hold.
func Of(requestID string) string {
	sum := sha256.Sum256([]byte(requestID))
	return prefix + hex.EncodeToString(sum[:hashBytes])
}

// Generated reports whether owner is a name from Of. Such a name stands for one acquire. Any other
// may be shared by several runs, which only the token tells apart.
func Generated(owner string) bool {
	text, ok := strings.CutPrefix(owner, prefix)
	hash, err := hex.DecodeString(text)
	return ok && err == nil && len(hash) == hashBytes
}
