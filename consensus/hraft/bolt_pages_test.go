package hraft

import (
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.etcd.io/bbolt"
)

// A flipped bit in the structure of raft.db is reported as damage, or else bbolt's own check passes. That check would
// crash a start, and this test too.
func TestFlippedBitsInTheDatabase(t *testing.T) {
	path := filepath.Join(storesOf(t, 1), "raft.db")
	sound, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	readOnly := func(use func(*bbolt.Tx)) {
		db, err := bbolt.Open(path, 0o600, &bbolt.Options{ReadOnly: true})
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(db.View(func(tx *bbolt.Tx) error { use(tx); return nil }), db.Close()); err != nil {
			t.Fatal(err)
		}
	}
	size, order := os.Getpagesize(), binary.NativeEndian
	var root, branch int
	readOnly(func(tx *bbolt.Tx) {
		root, branch = size*int(tx.Cursor().Bucket().Root()), size*int(tx.Bucket([]byte("logs")).Root())
	})
	if order.Uint16(sound[branch+8:]) != boltBranch {
		t.Fatal("the log has no branch page")
	}
	first := branch + boltHeaderBytes
	keys, leaf := first+int(order.Uint32(sound[first:])), size*int(order.Uint64(sound[first+8:]))
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	flipped := func(at int, bit byte) error {
		if _, err := file.WriteAt([]byte{sound[at] ^ bit}, int64(at)); err != nil {
			t.Fatal(err)
		}
		defer func() { _, _ = file.WriteAt(sound[at:at+1], int64(at)) }()
		err := checkBolt(path, func() error { return readBolt(path, int64(len(sound))) })
		if err == nil {
			readOnly(func(tx *bbolt.Tx) {
				for err := range tx.Check() {
					t.Errorf("byte %d, bit %#x: %v", at, bit, err)
				}
			})
		} else if !errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), path) {
			t.Errorf("byte %d, bit %#x: %v", at, bit, err)
		}
		return err
	}
	for _, start := range []int{root, branch, keys, leaf} {
		for bit := range 48 * 8 {
			_ = flipped(start+bit/8, 1<<(bit%8))
		}
	}
	if flipped(root+strings.Index(string(sound[root:]), "logs"), 1) == nil {
		t.Error("the log's bucket has another name, so the server would start without a log")
	}
}
