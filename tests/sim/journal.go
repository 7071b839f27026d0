package sim

import (
	"bytes"

	"github.com/raftlock/raftlock/consensus/hraft"
)

const (
	// journalHalf is the size of each half of a simulated journal. It has room for eight short
	// records only. So entries are moved out of it all the time, and crashes often hit such a move.
	journalHalf = 8 * journalBlock
	// realJournalHalf is the real size, for ClusterConfig.RealJournal.
	realJournalHalf = 512 * journalBlock
	// journalBlock is how much of a journal the disk writes as a whole.
	journalBlock = 4096
)

// Stores returns all stores of a Raft server, as hraft.OpenStores does for real files.
func (d *Disk) Stores() (*hraft.Stores, error) { return d.current().stores(journalHalf) }

func (v *volume) stores(half int) (*hraft.Stores, error) {
	v.sync(syncsOfOpen)
	return hraft.Stores{Logs: &logStore{v}, Stable: &stableStore{v}, Snapshots: &snapshotStore{v}}.WithJournal(journal{v}, half)
}

// journal is the file of a Raft server's journal.
type journal struct{ v *volume }

func (f journal) Create(content []byte) (hraft.JournalFile, error) {
	content = bytes.Clone(content)
	return f, f.v.write(&write{parts: 1, syncs: syncsOfFile, apply: func(v *volume, _ int) { v.journal = bytes.Clone(content) }})
}

func (f journal) Open(content []byte) (hraft.JournalFile, error) {
	f.v.d.h.w.mu.Lock()
	defer f.v.d.h.w.mu.Unlock()
	if f.v.journal == nil {
		return nil, hraft.ErrNoJournal
	}
	copy(content, f.v.journal)
	return f, nil
}

// WriteAt writes some blocks. A crash or a failure can keep the first of them.
func (f journal) WriteAt(p []byte, at int64) (int, error) {
	p = bytes.Clone(p)
	err := f.v.write(&write{parts: len(p) / journalBlock, syncs: 1, apply: func(v *volume, n int) { copy(v.journal[at:], p[:n*journalBlock]) }})
	return len(p), err
}

func (journal) Close() error { return nil }
