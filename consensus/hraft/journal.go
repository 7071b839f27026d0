package hraft

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/hashicorp/raft"
)

// journalHalf is the size of each half of the journal file, in bytes.
const journalHalf = 2 << 20

// journalKey is the key in raft.db of the journal's replay position (see stateSize). If the key
// exists, the journal file must exist too.
const journalKey = "Journal"

// ErrNoJournal means that the journal file is missing or truncated.
var ErrNoJournal = errors.New("the journal is missing")

// JournalDisk creates and opens the journal's file.
type JournalDisk interface {
	// Create makes a file with the given content, in place of an earlier one. When it
	// returns, the file and its name are durable.
	Create(content []byte) (JournalFile, error)
	// Open opens the file and reads all of it into content, which must have the file's size. The
	// error is ErrNoJournal if there is no file, or if it is too short.
	Open(content []byte) (JournalFile, error)
}

// JournalFile is the file of a journal. WriteAt returns when the data is durable. It is called with
// whole blocks (see recordBlock), which are slices of the buffer that was passed to Create or Open.
type JournalFile interface {
	io.WriterAt
	io.Closer
}

// journal is a write-ahead log in front of raft.db. It stores new entries with one write and one
// flush, while a raft.db transaction costs two flushes, six writes and three times the CPU time.
// Entries are moved into raft.db later, hundreds at a time.
//
// The file is double-buffered: when one half is full, its entries are moved while the other half
// takes new entries. If both are full, StoreLogs waits.
//
// raft.db has everything else: the entries that were moved, the term and the vote. To
// delete its own entries, the journal first moves everything. At the next start, the journal's
// entries are moved too, so nothing has to be done when the server stops.
//
// Until start is called, the journal passes everything on to raft.db.
type journal struct {
	db     logsAndStable
	disk   JournalDisk
	size   int            // size of each half, in bytes
	moving sync.WaitGroup // counts the goroutine that moves entries
	moved  uint64         // the last record that was moved into raft.db; only the moving goroutine uses it

	// turn serializes changes of the log, and guards the next five fields. It is a channel because
	// it is held during disk I/O, and waiting for a mutex would stop synctest's clock.
	turn     chan struct{}
	file     JournalFile // nil: the journal is not in use
	closed   bool
	run      uint64
	last     uint64 // the number of the last record
	appended *half  // the half that takes new entries

	mu     sync.RWMutex // guards the rest
	halves [2]half      // changing the active half also requires the turn lock
	failed error        // the first write error; after it, all writes are refused
}

// logsAndStable is the database behind the journal.
type logsAndStable struct {
	raft.LogStore
	raft.StableStore
}

// half is one half of the journal file, with entries that are not in raft.db yet.
type half struct {
	at      int64          // its offset in the file
	content []byte         // a copy of that part of the file
	used    int            // the length of the part that has records
	entries map[uint64]int // the offset of each entry in content, by index
	// The indexes of the first and the last entry. Both are 0 if the half is empty.
	firstIndex, lastIndex uint64
}

func newJournal(db logsAndStable, disk JournalDisk, half int) *journal {
	return &journal{db: db, disk: disk, size: half, turn: make(chan struct{}, 1)}
}

// open replays an existing journal into raft.db, and resumes using it. It does nothing if raft.db
// has no record of a journal.
func (j *journal) open() error {
	state, err := j.db.Get([]byte(journalKey))
	switch {
	case err != nil && err.Error() == "not found": // the store has no shared sentinel; raft also matches this text
		return nil
	case err != nil:
		return fmt.Errorf("read the state of the journal: %w", err)
	case len(state) == 0:
		return nil
	}
	if len(state) != stateSize {
		return fmt.Errorf("%w: the journal's state in raft.db has %d bytes, want %d", ErrDamaged, len(state), stateSize)
	}
	content := make([]byte, 2*j.size)
	file, err := j.disk.Open(content)
	if errors.Is(err, ErrNoJournal) {
		return fmt.Errorf("%w: %w", ErrDamaged, err)
	} else if err != nil {
		return fmt.Errorf("open the journal: %w", err)
	}
	entries, err := readRecords(content, binary.BigEndian.Uint64(state), binary.BigEndian.Uint64(state[8:]))
	if err == nil && len(entries) > 0 {
		err = j.db.StoreLogs(entries)
	}
	if err == nil {
		err = j.begin(file, content)
	}
	if err != nil {
		return errors.Join(err, file.Close())
	}
	return nil
}

// start creates the journal file and begins to use it, unless one is in use already. If the file
// cannot be created, entries keep going straight to raft.db.
func (j *journal) start() error {
	if j.started() {
		return nil // checked before taking the lock, so that a hung disk cannot block the caller
	}
	j.turn <- struct{}{}
	defer func() { <-j.turn }()
	if err := j.failure(); err != nil || j.file != nil {
		return err
	}
	content := make([]byte, 2*j.size)
	file, err := j.disk.Create(content)
	if err != nil {
		return fmt.Errorf("create the journal: %w", err)
	}
	if err := j.begin(file, content); err != nil {
		return errors.Join(err, file.Close())
	}
	return nil
}

func (j *journal) started() bool {
	j.mu.RLock()
	defer j.mu.RUnlock()
	return j.halves[0].content != nil
}

// begin starts using a file whose entries are all in raft.db. It picks a new random run id, which
// invalidates the file's old records.
func (j *journal) begin(file JournalFile, content []byte) error {
	var run [8]byte
	_, _ = rand.Read(run[:]) // it never returns an error
	j.run, j.last = binary.BigEndian.Uint64(run[:]), 0
	if err := j.saveMoved(0); err != nil {
		return err
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	for i := range j.halves {
		at := i * j.size
		j.halves[i] = half{at: int64(at), content: content[at : at+j.size], entries: make(map[uint64]int)}
	}
	j.file, j.appended = file, &j.halves[0]
	return nil
}

// stateSize is the size of the value under journalKey: the run id, and the number of the last
// record moved into raft.db.
const stateSize = 16

// saveMoved records in raft.db that all journal records up to number have been moved there.
func (j *journal) saveMoved(number uint64) error {
	state := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, j.run), number)
	if err := j.db.Set([]byte(journalKey), state); err != nil {
		return j.fail(fmt.Errorf("save the state of the journal: %w", err))
	}
	j.moved = number
	return nil
}

func (j *journal) StoreLog(l *raft.Log) error { return j.StoreLogs([]*raft.Log{l}) }

// StoreLogs returns when the entries are durable.
func (j *journal) StoreLogs(entries []*raft.Log) error {
	j.turn <- struct{}{}
	defer func() { <-j.turn }()
	if err := j.failure(); err != nil || len(entries) == 0 {
		return err
	}
	if j.file == nil {
		return j.db.StoreLogs(entries)
	}
	size := recordSize(entries)
	if size > len(j.appended.content) { // too large for the journal, as when a follower catches up
		if err := j.moveAll(); err != nil {
			return err
		}
		return j.db.StoreLogs(entries)
	}
	if size > len(j.appended.content)-j.appended.used {
		if err := j.swap(); err != nil {
			return err
		}
	}
	h := j.appended
	record := h.content[h.used : h.used+size]
	places := putRecord(record, j.run, j.last+1, entries)
	if _, err := j.file.WriteAt(record, h.at+int64(h.used)); err != nil {
		return j.fail(fmt.Errorf("write to the journal: %w", err))
	}
	j.last++
	j.mu.Lock()
	defer j.mu.Unlock()
	for i, l := range entries {
		h.entries[l.Index] = h.used + places[i]
	}
	if h.firstIndex == 0 {
		h.firstIndex = entries[0].Index
	}
	h.lastIndex = entries[len(entries)-1].Index
	h.used += size
	return nil
}

// swap switches writes to the other half of the journal, and moves the current half into raft.db in
// the background. It first waits for any earlier move.
func (j *journal) swap() error {
	j.moving.Wait()
	if err := j.failure(); err != nil {
		return err
	}
	full, last := j.appended, j.last
	j.appended = &j.halves[0]
	if full == j.appended {
		j.appended = &j.halves[1]
	}
	j.moving.Go(func() {
		if err := j.move(full, last); err != nil {
			_ = j.fail(fmt.Errorf("move entries from the journal into raft.db: %w", err))
		}
	})
	return nil
}

// move moves the entries of a half into raft.db, and empties it. last is the number of its
// last record.
func (j *journal) move(h *half, last uint64) error {
	entries, err := readRecords(h.content[:h.used], j.run, j.moved)
	if err != nil {
		return err
	}
	if err := j.db.StoreLogs(entries); err != nil {
		return err
	}
	if err := j.saveMoved(last); err != nil {
		return err
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	clear(h.entries)
	h.used, h.firstIndex, h.lastIndex = 0, 0, 0
	return nil
}

// moveAll returns when all entries are in raft.db. The caller holds turn.
func (j *journal) moveAll() error {
	if j.file != nil && j.appended.used > 0 {
		if err := j.swap(); err != nil {
			return err
		}
	}
	j.moving.Wait()
	return j.failure()
}

// DeleteRange first moves all entries into raft.db, so that replaying the journal at the next start
// cannot bring deleted entries back. That holds up new entries for six syncs. So it is left out if
// the journal has only later entries, as it usually does when the log is cut after a snapshot.
func (j *journal) DeleteRange(low, high uint64) error {
	if first, _ := j.bounds(); high < first && j.failure() == nil {
		return j.db.DeleteRange(low, high)
	}
	j.turn <- struct{}{}
	defer func() { <-j.turn }()
	if err := j.moveAll(); err != nil {
		return err
	}
	return j.db.DeleteRange(low, high)
}

// The following methods look at the journal first, and then at raft.db. In the other order
// they could miss an entry that is moved meanwhile.

func (j *journal) FirstIndex() (uint64, error) {
	first, _ := j.bounds()
	if stored, err := j.db.FirstIndex(); err != nil || stored > 0 {
		return stored, err
	}
	return first, nil
}

func (j *journal) LastIndex() (uint64, error) {
	if _, last := j.bounds(); last > 0 {
		return last, nil
	}
	return j.db.LastIndex()
}

// bounds returns the indexes of the first and the last entry that are not in raft.db yet, or
// zeros.
func (j *journal) bounds() (first, last uint64) {
	j.mu.RLock()
	defer j.mu.RUnlock()
	for i := range j.halves {
		h := &j.halves[i]
		if first == 0 || h.firstIndex > 0 && h.firstIndex < first {
			first = h.firstIndex
		}
		last = max(last, h.lastIndex)
	}
	return first, last
}

func (j *journal) GetLog(index uint64, l *raft.Log) error {
	if j.get(index, l) {
		return nil
	}
	return j.db.GetLog(index, l)
}

func (j *journal) get(index uint64, l *raft.Log) bool {
	j.mu.RLock()
	defer j.mu.RUnlock()
	for i := range j.halves {
		h := &j.halves[i]
		if place, ok := h.entries[index]; ok {
			getEntry(h.content[place:], l)
			return true
		}
	}
	return false
}

// Set and SetUint64 write nothing after a write to the journal or a move into raft.db has failed.

func (j *journal) Set(key, value []byte) error {
	if err := j.failure(); err != nil {
		return err
	}
	return j.db.Set(key, value)
}

func (j *journal) SetUint64(key []byte, value uint64) error {
	if err := j.failure(); err != nil {
		return err
	}
	return j.db.SetUint64(key, value)
}

func (j *journal) Get(key []byte) ([]byte, error)       { return j.db.Get(key) }
func (j *journal) GetUint64(key []byte) (uint64, error) { return j.db.GetUint64(key) }

// fail records the first write that failed, and returns it.
func (j *journal) fail(err error) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.failed == nil {
		j.failed = err
	}
	return j.failed
}

func (j *journal) failure() error {
	j.mu.RLock()
	defer j.mu.RUnlock()
	return j.failed
}

// close waits until no entries are being moved, and closes the file. The next start moves the
// entries that are left.
func (j *journal) close() error {
	j.turn <- struct{}{}
	defer func() { <-j.turn }()
	j.moving.Wait()
	if j.file == nil || j.closed {
		return nil
	}
	j.closed = true
	return j.file.Close()
}
