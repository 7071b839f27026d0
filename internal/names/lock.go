// Package names has the rules for names that the state machine, the agent and its clients share: which
// names of locks are valid, and which parts an identity has.
//
// The state machine applies stored entries with these rules, so their results must never change.
package names

import (
	"fmt"
	"unicode/utf8"
)

// BytesMax limits the name of a lock, an owner or a request.
const BytesMax = 512

// Check returns what is wrong with the name of a lock, an owner or a request, or "" if nothing is.
// The text has no subject, as in "must be UTF-8".
//
// It hard-codes the control characters, because the tables of package unicode can differ between Go
// versions, and all replicas must agree.
func Check(name string) string {
	switch {
	case name == "":
		return "must be given"
	case len(name) > BytesMax:
		return fmt.Sprintf("must be at most %d bytes, but has %d", BytesMax, len(name))
	case !utf8.ValidString(name):
		return "must be UTF-8"
	}
	for _, r := range name {
		if r < 0x20 || (r >= 0x7f && r < 0xa0) {
			return fmt.Sprintf("must not contain control characters, but has %U", r)
		}
	}
	return ""
}
