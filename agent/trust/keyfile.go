package trust

import (
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"strings"
	"unicode/utf8"

	"github.com/raftlock/raftlock/internal/typed"
)

// A line of the key file is the prefix, followed by the secret and its CRC-32 in base64url. The
// checksum detects any single mistyped character, and transposed characters.
const (
	prefix      = "rlk1:"
	secretBytes = 32
	lineLength  = len(prefix) + (secretBytes+4)*8/6
)

// keysMax is the maximum number of keys. A rotation needs two. Encrypted packets and the gossip tag
// have room for four.
const keysMax = 4

// idBytes is the length of a key's id. Logs show it as 8 hexadecimal digits.
const idBytes = 4

// clusterKey is what agents derive from one line of the key file. Each purpose gets its own derived
// secret (key separation).
type clusterKey struct {
	id string
	// credential authenticates TLS connections with this key.
	credential credential
	// packets is the secret for gossip packets.
	packets []byte
}

// NewLine makes a new key from 32 random bytes. It returns the key's line for the key file,
// without a line break.
func NewLine(random io.Reader) (string, error) {
	secret := make([]byte, secretBytes, secretBytes+4)
	if _, err := io.ReadFull(random, secret); err != nil {
		return "", fmt.Errorf("generate a random key: %w", err)
	}
	return prefix + base64.RawURLEncoding.EncodeToString(binary.BigEndian.AppendUint32(secret, crc32.ChecksumIEEE(secret))), nil
}

// parse reads a key file. Its errors name lines, but never show what a line contains.
func parse(file string) ([]clusterKey, error) {
	var keys []clusterKey
	lineOf := map[string]int{}
	for i, line := range strings.Split(typed.Text(file), "\n") {
		line, _, _ = strings.Cut(line, "#")
		line = strings.TrimSpace(line)
		if line == "" {
			continue
		}
		number := i + 1
		if first, repeated := lineOf[line]; repeated {
			return nil, fmt.Errorf("line %d repeats line %d: delete one of them", number, first)
		}
		lineOf[line] = number
		if len(lineOf) > keysMax {
			return nil, fmt.Errorf("line %d is one key too many: at most %d are allowed; delete the oldest", number, keysMax)
		}
		secret, err := decode(line)
		if err != nil {
			return nil, fmt.Errorf("line %d %w", number, err)
		}
		keys = append(keys, derive(secret))
	}
	if len(keys) == 0 {
		return nil, errors.New("the file has no key: make one with raftlock-sidecar key new, and copy it to all hosts")
	}
	return keys, nil
}

func decode(line string) ([]byte, error) {
	encoded, isKey := strings.CutPrefix(line, prefix)
	switch {
	case strings.Contains(line, "\x00"), strings.ContainsRune(line, utf8.RuneError):
		return nil, errors.New("is not UTF-8: save the file as UTF-8")
	case !isKey:
		return nil, fmt.Errorf("is not a key: a key begins with %s, and a comment with #", prefix)
	case len(line) != lineLength:
		return nil, fmt.Errorf("has %d characters, but a key has %d: copy the whole line again", len(line), lineLength)
	}
	decoded, err := base64.RawURLEncoding.DecodeString(encoded)
	if err != nil || len(decoded) != secretBytes+4 || crc32.ChecksumIEEE(decoded[:secretBytes]) != binary.BigEndian.Uint32(decoded[secretBytes:]) {
		// The decoder's error is left out, because it shows a character of the key.
		return nil, errors.New("has a typing error: copy the line again")
	}
	return decoded[:secretBytes], nil
}

func derive(secret []byte) clusterKey {
	expand := func(purpose string, length int) []byte {
		derived, err := hkdf.Key(sha256.New, secret, nil, "raftlock key 1: "+purpose, length)
		if err != nil {
			panic(err) // only for lengths that are too large
		}
		return derived
	}
	id := hex.EncodeToString(expand("id", idBytes))
	return clusterKey{
		id:         id,
		credential: keyCredential(id, ed25519.NewKeyFromSeed(expand("connections", ed25519.SeedSize))),
		packets:    expand("gossip packets", 32),
	}
}

func idsOf(keys []clusterKey) []string {
	var ids []string
	for _, k := range keys {
		ids = append(ids, k.id)
	}
	return ids
}
