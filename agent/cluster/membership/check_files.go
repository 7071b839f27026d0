package membership

import "crypto/rand"

// CheckFiles returns the error with which a start would refuse the Files of a store, or nil. It changes nothing.
func CheckFiles(store Store) error {
	id, err := LoadServerID(readOnly{store}, rand.Reader)
	if err != nil {
		return err
	}
	data, err := store.Load(recordKey)
	if err == nil {
		_, err = decodeRecord(data, id)
	}
	return err
}

// readOnly is a Store that drops all writes.
type readOnly struct{ Store }

func (readOnly) Save(string, []byte) error { return nil }
