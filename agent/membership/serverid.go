package membership

import (
	"encoding/hex"
	"fmt"
	"io"
)

// serverIDKey is the key of the server id in the store.
const serverIDKey = "server-id"

// sharedKey is the key of a server id that another agent has as well: see
// shareServerID.
const sharedKey = "shared-server-id"

// idBytes is the number of random bytes in an id. It is so large that no id is ever
// drawn twice.
const idBytes = 16

// NewID draws a random id for a server or a cluster, of 32 hexadecimal digits. The source of
// randomness must be cryptographic. An error comes from that source.
func NewID(rand io.Reader) (string, error) {
	var id [idBytes]byte
	if _, err := io.ReadFull(rand, id[:]); err != nil {
		return "", fmt.Errorf("draw id: %w", err)
	}
	return hex.EncodeToString(id[:]), nil
}

// Files returns the keys that the store of a member has.
func Files() []string { return []string{serverIDKey, recordKey} }

// LoadServerID returns the server id of a data directory. An empty directory means a
// new server, so a new id is drawn and saved before it is returned. shareServerID can
// be another reason for a new id. After an error nothing was started, and it is safe to
// try again after a restart.
func LoadServerID(store Store, rand io.Reader) (string, error) {
	data, err := store.Load(serverIDKey)
	if err != nil {
		return "", fmt.Errorf("load server id: %w", err)
	}
	rec, err := store.Load(recordKey)
	if err != nil {
		return "", fmt.Errorf("load bootstrap record: %w", err)
	}
	if data != nil {
		if id, err := hex.DecodeString(string(data)); err != nil || len(id) != idBytes {
			return "", fmt.Errorf("%w: %s must contain %d hexadecimal digits", ErrRecord, serverIDKey, 2*idBytes)
		}
		shared, err := store.Load(sharedKey)
		if err != nil {
			return "", fmt.Errorf("load server id: %w", err)
		}
		if rec != nil || string(shared) != string(data) {
			return string(data), nil
		}
	} else if rec != nil {
		return "", fmt.Errorf("%w: %s is missing, although %s exists", ErrRecord, serverIDKey, recordKey)
	}
	id, err := NewID(rand)
	if err != nil {
		return "", err
	}
	if err := store.Save(serverIDKey, []byte(id)); err != nil {
		return "", fmt.Errorf("save server id: %w", err)
	}
	return id, nil
}

// shareServerID records that another agent has the same server id, because both
// machines were made from one image. At its next start this agent draws a new id,
// unless it has made a promise with the old id by then. If it has made one already,
// shareServerID records nothing and returns false.
func shareServerID(store Store, id string) (bool, error) {
	if rec, err := store.Load(recordKey); err != nil || rec != nil {
		return false, err
	}
	if err := store.Save(sharedKey, []byte(id)); err != nil {
		return false, fmt.Errorf("save that the server id is shared: %w", err)
	}
	return true, nil
}
