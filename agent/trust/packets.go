package trust

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"slices"
)

// An encrypted (sealed) packet can be decrypted with any one of the sender's keys. Its layout:
//
//	1 byte    packetSealed
//	1 byte    the number of keys
//	24 bytes  the salt, random for each packet
//	for each key:
//	  4 bytes   the id of the key
//	  48 bytes  the packet's own secret, encrypted with a secret from this key and the salt
//	the rest  the content, encrypted with the packet's own secret
//
// Every encryption is AES-256-GCM with a single-use key, so the nonce can be zero and the number of
// packets is unlimited. (With the shared keys and random nonces, a large cluster would exceed GCM's
// limit of 2^32 messages within days.)
const (
	// packetSealed is the first byte. No message of memberlist begins with it.
	packetSealed = 200

	saltBytes    = 24
	secretSealed = 32 + tagBytes
	tagBytes     = 16 // GCM's
	headerBytes  = 2 + saltBytes
	entryBytes   = idBytes + secretSealed
	sealedMax    = headerBytes + keysMax*entryBytes + tagBytes
)

// Seal encrypts a gossip packet for all agents that have one of this agent's keys. If this
// agent has none, it returns the packet as it is.
func (g *Guard) Seal(packet []byte) []byte {
	keys := g.currentKeys()
	if len(keys) == 0 {
		return packet
	}
	return seal(keys, packet)
}

// Unseal returns the content of a sealed gossip packet. Packets in plaintext are refused, or
// returned as they are if agents without a key are accepted.
//
// Unseal has no replay protection. The package comment describes the consequences.
func (g *Guard) Unseal(packet []byte) ([]byte, error) {
	switch {
	case len(packet) > 0 && packet[0] == packetSealed:
		return unseal(g.currentKeys(), packet)
	case !g.plaintext:
		return nil, foreignError("the packet is in plaintext, and this agent requires a key")
	}
	return packet, nil
}

// Sealed returns the maximum overhead of Seal in bytes, which is constant for a Guard.
func (g *Guard) Sealed() int {
	if g.config.KeyFile == "" {
		return 0
	}
	return sealedMax
}

func seal(keys []clusterKey, content []byte) []byte {
	random := make([]byte, saltBytes+32)
	rand.Read(random)
	salt, secret := random[:saltBytes], random[saltBytes:]
	sealed := aead(secret).Seal(nil, zeroNonce, content, nil)

	packet := make([]byte, 0, sealedMax+len(content))
	packet = append(packet, packetSealed, byte(len(keys)))
	packet = append(packet, salt...)
	for _, k := range keys {
		packet, _ = hex.AppendDecode(packet, []byte(k.id)) // cannot fail
		packet = k.sealSecret(packet, salt, secret, sealed)
	}
	return append(packet, sealed...)
}

func unseal(keys []clusterKey, packet []byte) ([]byte, error) {
	if len(packet) < headerBytes || packet[0] != packetSealed || packet[1] == 0 || packet[1] > keysMax {
		return nil, errMalformed
	}
	count := int(packet[1])
	salt, rest := packet[2:headerBytes], packet[headerBytes:]
	if len(rest) < count*entryBytes+tagBytes {
		return nil, errMalformed
	}
	entries, sealed := rest[:count*entryBytes], rest[count*entryBytes:]
	for ; len(entries) > 0; entries = entries[entryBytes:] {
		id := hex.EncodeToString(entries[:idBytes])
		i := slices.IndexFunc(keys, func(k clusterKey) bool { return k.id == id })
		if i < 0 {
			continue
		}
		secret, err := keys[i].openSecret(salt, entries[idBytes:entryBytes], sealed)
		if err != nil {
			return nil, errMalformed
		}
		return aead(secret).Open(nil, zeroNonce, sealed, nil)
	}
	return nil, foreignError("the packet is encrypted with keys that this agent does not have")
}

var errMalformed = errors.New("the packet is damaged or forged")

// zeroNonce is safe because each AES key encrypts only one message.
var zeroNonce = make([]byte, 12)

func aead(secret []byte) cipher.AEAD {
	block, err := aes.NewCipher(secret)
	if err != nil {
		panic(err) // only for a wrong length
	}
	gcm, err := cipher.NewGCM(block)
	if err != nil {
		panic(err) // only for a block size that AES does not have
	}
	return gcm
}

// sealSecret appends a packet's own secret to packet, encrypted with the key.
//
// The encrypted content is authenticated as additional data. Otherwise an attacker with one stolen
// key could decrypt the packet's secret and forge content for agents that have only the other keys,
// even after the stolen key was deleted.
func (k *clusterKey) sealSecret(packet, salt, secret, sealed []byte) []byte {
	return k.forPacket(salt).Seal(packet, zeroNonce, secret, sealed)
}

func (k *clusterKey) openSecret(salt, encrypted, sealed []byte) ([]byte, error) {
	return k.forPacket(salt).Open(nil, zeroNonce, encrypted, sealed)
}

// forPacket returns the cipher that encrypts one packet's secret, derived from this key and the
// packet's salt.
func (k *clusterKey) forPacket(salt []byte) cipher.AEAD {
	secret, err := hkdf.Expand(sha256.New, k.packets, string(salt), 32)
	if err != nil {
		panic(err) // only for a length that is too large
	}
	return aead(secret)
}
