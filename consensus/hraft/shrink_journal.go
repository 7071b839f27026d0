package hraft

import (
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"

	"go.etcd.io/bbolt"
)

// borrowFromJournal frees the journal's blocks that have no record to replay, which is usually more
// than half of them. On a full disk, that may be the only space for Shrink to work in. OpenStores
// reserves them again.
//
// A missing or damaged journal is left as it is, for OpenStores to report.
func borrowFromJournal(dir string) {
	db, err := openBolt(filepath.Join(dir, "raft.db"), bbolt.Options{ReadOnly: true, Timeout: lockTimeout})
	if err != nil {
		return
	}
	state, err := db.Get([]byte(journalKey))
	content, readErr := os.ReadFile(journalDir(dir).path())
	if errors.Join(err, readErr, db.Close()) != nil || len(state) != stateSize || len(content) != 2*journalHalf {
		return
	}
	run, moved := binary.BigEndian.Uint64(state), binary.BigEndian.Uint64(state[8:])
	if _, err := readRecords(content, run, moved); err != nil {
		return
	}
	// After a killed process, raft.db may show moved entries that are not on the disk yet.
	if err := synced(filepath.Join(dir, "raft.db")); err != nil {
		return
	}
	f, err := os.OpenFile(journalDir(dir).path(), os.O_WRONLY, 0)
	if err != nil {
		return
	}
	defer func() { _ = f.Close() }()
	unused := 0 // the end of the last record that is kept
	for at := 0; at < len(content); {
		r, size, ok := findRecord(content[at:], run)
		if ok && r.number > moved {
			punchHole(f, int64(unused), int64(at-unused))
			unused = at + size
		}
		at += max(size, recordBlock)
	}
	punchHole(f, int64(unused), int64(len(content)-unused))
}

// returnToJournal undoes borrowFromJournal. If that fails, writes to the journal allocate the blocks.
func returnToJournal(dir string) {
	if f, err := os.OpenFile(journalDir(dir).path(), os.O_WRONLY, 0); err == nil {
		reserve(f)
		_ = f.Close()
	}
}
