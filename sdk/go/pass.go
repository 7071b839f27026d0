package raftlock

import (
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"io"
	"strings"
)

// Pass lets another process join a session. It contains the session's id and its secret.
//
// Any process that has the pass can keep the session alive, so treat it as a secret. Hand
// it over through an inherited pipe or a file of the same user. Never put it into an
// argument or an environment variable, where others can read it. Printing a Pass itself does
// not show the secret. Printing a struct that has a Pass in an unexported field does, because
// package fmt cannot call that field's methods.
type Pass struct {
	id     [16]byte
	secret [32]byte
}

// passPrefix is the version of the encoding.
const passPrefix = "raftlock1."

// Pass returns what another process of this host needs to join the session.
func (s *Session) Pass() Pass {
	return Pass{id: [16]byte(s.id), secret: [32]byte(s.secret)}
}

// Encode returns the pass as a string of ASCII letters, digits and "-_.". The string contains the
// secret.
func (p Pass) Encode() string {
	return passPrefix + base64.RawURLEncoding.EncodeToString(append(p.id[:], p.secret[:]...))
}

// ParsePass reads what Encode returned, and ignores white space around it. Its errors
// (ErrInvalid) never contain the text.
func ParsePass(text string) (Pass, error) {
	word, found := strings.CutPrefix(strings.TrimSpace(text), passPrefix)
	both, err := base64.RawURLEncoding.Strict().DecodeString(word)
	var p Pass
	if !found || err != nil || len(both) != len(p.id)+len(p.secret) {
		return Pass{}, fmt.Errorf("parse a pass: %w", invalid("the text must be what Pass.Encode returned, without cuts or additions"))
	}
	copy(p.id[:], both)
	copy(p.secret[:], both[len(p.id):])
	return p, nil
}

// Session returns the session's id in hex. The id is not secret.
func (p Pass) Session() string { return hex.EncodeToString(p.id[:]) }

// String names the session and does not contain the secret.
func (p Pass) String() string { return "pass of session " + p.Session() }

// Format prints String for every verb, so that no verb prints the secret.
func (p Pass) Format(f fmt.State, _ rune) { _, _ = io.WriteString(f, p.String()) }
