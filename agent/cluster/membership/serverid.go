package membership

import (
	"encoding/hex"
	"fmt"
	"io"
)

// serverIDKey is the key of the server id in the store.
const serverIDKey = "server-id"

// sharedKey is the store's key for a server id found to be a duplicate. See shareServerID.
const sharedKey = "shared-server-id"

// idBytes is the number of random bytes in an id: enough to rule out collisions.
const idBytes = 16

// NewID generates a random server or cluster id of 32 hexadecimal digits. rand must be
// cryptographic, and is the only source of errors.
func NewID(rand io.Reader) (string, error) {
	var id [idBytes]byte
	if _, err := io.ReadFull(rand, id[:]); err != nil {
		return "", fmt.Errorf("generate a random id: %w", err)
	}
	return hex.EncodeToString(id[:]), nil
}

// Files returns the store keys that hold an agent's identity.
func Files() []string { return []string{serverIDKey, recordKey} }

// LoadServerID returns the server id of a data directory. It generates and saves a new id if
// the directory is empty, or if the id is a duplicate (see shareServerID). After an error,
// it is safe to retry at the next start.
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

// shareServerID records that another agent has the same server id, as when two machines come
// from one image. This agent then gets a new id at its next start, unless it has a bootstrap
// record by then. If it already has one, shareServerID saves nothing and returns false.
func shareServerID(store Store, id string) (bool, error) {
	if rec, err := store.Load(recordKey); err != nil || rec != nil {
		return false, err
	}
	if err := store.Save(sharedKey, []byte(id)); err != nil {
		return false, fmt.Errorf("record that the server id is a duplicate: %w", err)
	}
	return true, nil
}
