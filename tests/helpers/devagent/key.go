package devagent

import (
	"crypto/rand"
	"encoding/base64"
	"encoding/binary"
	"hash/crc32"
)

const keyFileName = "cluster.key"

// newKey returns the text of a key file with a new key.
func newKey() string {
	secret := make([]byte, 32)
	rand.Read(secret)
	return "rlk1:" + base64.RawURLEncoding.EncodeToString(binary.BigEndian.AppendUint32(secret, crc32.ChecksumIEEE(secret)))
}
