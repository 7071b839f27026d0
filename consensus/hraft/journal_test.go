package hraft

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
	"golang.org/x/sys/unix"
)

// testHalf is the size of each half of the journals in these tests. It has room for a few
// records, so that the halves are used again and again.
const testHalf = 4 * recordBlock

var errPower = errors.New("the power is out")

// testDisk is a disk whose power can fail at any write. It has a journal's file, and a
// database whose transactions are there as a whole or not at all, as in raft.db.
type testDisk struct {
	mu   sync.Mutex // guards the rest
	db   *raft.InmemStore
	file []byte // nil: there is none

	left int  // how many writes succeed before the power fails; negative: it does not fail
	out  bool // the power is out
	tear int  // what the disk has of the write at that moment: see torn
}

func newTestDisk() *testDisk { return &testDisk{db: raft.NewInmemStore(), left: -1} }

// tears is the number of ways in which a write can be cut off.
const tears = 5

// torn reports whether a sector of the write that was cut off is on the disk. Disks write
// the sectors of one write in any order.
func (d *testDisk) torn(sector int) bool {
	return []bool{false, true, sector == 0, sector > 0, sector%2 == 1}[d.tear]
}

// write makes a write, unless the power is out. When it fails, cut leaves a part of the write.
func (d *testDisk) write(whole, cut func()) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case d.out:
		return errPower
	case d.left == 0:
		d.out = true
		cut()
		return errPower
	}
	d.left--
	whole()
	return nil
}

// transaction changes the database. If the power fails, all of it is there in half of the
// cases, and nothing in the others.
func (d *testDisk) transaction(f func()) error {
	return d.write(f, func() {
		if d.torn(0) {
			f()
		}
	})
}

func (d *testDisk) Create(content []byte) (JournalFile, error) {
	write := func() { d.file = bytes.Clone(content) }
	return d, d.write(write, func() {
		if d.torn(0) {
			write()
		}
	})
}

func (d *testDisk) Open(content []byte) (JournalFile, error) {
	if len(d.file) < len(content) {
		return nil, ErrNoJournal
	}
	copy(content, d.file)
	return d, nil
}

func (d *testDisk) WriteAt(p []byte, at int64) (int, error) {
	const sector = 512
	err := d.write(func() { copy(d.file[at:], p) }, func() {
		for i := 0; i < len(p); i += sector {
			if d.torn(i / sector) {
				copy(d.file[int(at)+i:], p[i:i+sector])
			}
		}
	})
	return len(p), err
}

func (*testDisk) Close() error { return nil }

// testBase is the database of a testDisk.
type testBase struct {
	*raft.InmemStore
	disk *testDisk
}

func (b testBase) StoreLogs(l []*raft.Log) error {
	return b.disk.transaction(func() { _ = b.InmemStore.StoreLogs(l) })
}

func (b testBase) DeleteRange(low, high uint64) error {
	return b.disk.transaction(func() { _ = b.InmemStore.DeleteRange(low, high) })
}

func (b testBase) Set(k, v []byte) error {
	return b.disk.transaction(func() { _ = b.InmemStore.Set(k, v) })
}

// start opens a journal on the disk, as an agent does after its host has started.
func (d *testDisk) start() (*journal, error) {
	base := testBase{d.db, d}
	j := newJournal(logsAndStable{base, base}, d, testHalf)
	return j, j.open()
}

// content is what a log has: the term and the data of each entry, by index.
type content map[uint64]string

// read returns all that a log has, and checks what it says of its bounds.
func read(t *testing.T, logs raft.LogStore) content {
	t.Helper()
	first, err1 := logs.FirstIndex()
	last, err2 := logs.LastIndex()
	if err := errors.Join(err1, err2); err != nil {
		t.Fatal(err)
	}
	found := content{}
	for i := range uint64(100) {
		var l raft.Log
		err := logs.GetLog(i, &l)
		if within := first > 0 && first <= i && i <= last; err == nil != within || err != nil && !errors.Is(err, raft.ErrLogNotFound) {
			t.Fatalf("the log has %d to %d, and entry %d: %v", first, last, i, err)
		} else if within {
			found[i] = fmt.Sprintf("%d %d %s", l.Index, l.Term, l.Data)
		}
	}
	return found
}

// step is one change of a log.
type step func(raft.LogStore, content) error

// add stores entries with data of the given length, in one call.
func add(term, from, to uint64, length int) step {
	return func(logs raft.LogStore, want content) error {
		var entries []*raft.Log
		for i := from; i <= to; i++ {
			l := &raft.Log{Index: i, Term: term, Data: bytes.Repeat([]byte{byte('a' + i%26)}, length)}
			want[i] = fmt.Sprintf("%d %d %s", i, term, l.Data)
			entries = append(entries, l)
		}
		return logs.StoreLogs(entries)
	}
}

func remove(from, to uint64) step {
	return func(logs raft.LogStore, want content) error {
		maps.DeleteFunc(want, func(i uint64, _ string) bool { return from <= i && i <= to })
		return logs.DeleteRange(from, to)
	}
}

// life is what happens to a log in these tests. It fills both halves several times, deletes
// entries at the end and stores others in their place, deletes entries at the beginning, and
// stores more at once than a half has room for.
var life = []step{
	add(1, 1, 1, 10),
	func(logs raft.LogStore, _ content) error { return logs.(*journal).start() },
	add(1, 2, 2, 10), add(1, 3, 5, 100), add(1, 6, 6, 5000), add(1, 7, 7, 0), add(1, 8, 9, 3000), add(1, 10, 10, 10),
	remove(9, 10), add(2, 9, 9, 20),
	remove(1, 4), add(2, 10, 10, 9000), add(2, 11, 11, 10), add(2, 12, 12, 10),
	add(2, 13, 20, 3000), add(2, 21, 21, 10),
	remove(20, 21), add(3, 20, 20, 10), add(3, 21, 21, 10), add(3, 22, 22, 10), add(3, 23, 23, 10), add(3, 24, 24, 10),
}

// run makes the changes until one fails. It returns what the log should have then: before is
// without the change that failed, after is with it.
func run(logs raft.LogStore, has content, steps []step) (before, after content) {
	for _, change := range steps {
		after = maps.Clone(has)
		if change(logs, after) != nil {
			return has, after
		}
		has = after
	}
	return has, has
}

// TestPowerFailsAtEachWrite cuts the power at each write of a log's life, in several ways, and
// again at each of the writes of the next start. Everything that was confirmed must be there
// then, and nothing that was deleted. A change that was not confirmed may be there as a whole.
func TestPowerFailsAtEachWrite(t *testing.T) {
	for cut, failed := 0, true; failed; cut++ {
		for again := range 4 {
			for tear := range tears {
				disk := newTestDisk()
				disk.left, disk.tear = cut, tear
				j, err := disk.start()
				if err != nil {
					t.Fatal(err)
				}
				before, after := run(j, content{}, life)
				if err := j.close(); err != nil {
					t.Fatal(err)
				}
				failed = disk.out
				disk.out, disk.left = false, again
				if j, err = disk.start(); err == nil {
					err = j.close()
				}
				if err != nil && !errors.Is(err, errPower) {
					t.Fatalf("power failed at write %d (%d), start: %v", cut, tear, err)
				}
				disk.out, disk.left = false, -1
				for range 2 {
					if j, err = disk.start(); err != nil {
						t.Fatalf("power failed at write %d and at write %d of the next start (%d): %v", cut, again, tear, err)
					}
					has := read(t, j)
					if !maps.Equal(has, before) && !maps.Equal(has, after) {
						t.Fatalf("power failed at write %d and at write %d of the next start (%d): the log has %v, want %v or %v",
							cut, again, tear, indexes(has), indexes(before), indexes(after))
					}
					// It goes on, and what it stores from now on must be there after a start too.
					next, _ := j.LastIndex()
					before, after = run(j, has, []step{add(4, next+1, next+1, 10), add(4, next+2, next+2, 6000), add(4, next+3, next+3, 10)})
					if err := j.close(); err != nil || disk.out {
						t.Fatal(err)
					}
				}
			}
		}
	}
}

func indexes(c content) []uint64 { return slices.Sorted(maps.Keys(c)) }

// TestDamagedJournal: if the disk has lost a part of the journal that was confirmed, the stores
// do not open. A record that is not whole, with none after it, is a write that was cut off.
func TestDamagedJournal(t *testing.T) {
	const zero, one, two, three = 0, recordBlock, 2 * recordBlock, 3 * recordBlock // where the records are
	for _, test := range []struct {
		name   string
		damage func(file []byte) []byte
		last   uint64 // of the log; 0: it does not open
	}{
		{"nothing", func(f []byte) []byte { return f }, 4},
		{"no file", func([]byte) []byte { return nil }, 0},
		{"half a file", func(f []byte) []byte { return f[:len(f)/2] }, 0},
		{"first record", func(f []byte) []byte { f[zero+recordHeader]++; return f }, 0},
		{"a record's run", func(f []byte) []byte { f[one]++; return f }, 0},
		{"a record's number", func(f []byte) []byte { f[one+15]++; return f }, 0},
		{"a record's length", func(f []byte) []byte { f[two+16] = 0xff; return f }, 0},
		{"last record", func(f []byte) []byte { f[three+recordHeader]++; return f }, 3},
		{"behind the records", func(f []byte) []byte { f[len(f)-1]++; return f }, 4},
	} {
		t.Run(test.name, func(t *testing.T) {
			disk := newTestDisk()
			j, err := disk.start()
			if err == nil {
				err = j.start()
			}
			if err != nil {
				t.Fatal(err)
			}
			run(j, content{}, []step{add(1, 1, 1, 10), add(1, 2, 2, 10), add(1, 3, 3, 10), add(1, 4, 4, 10)})
			if err := j.close(); err != nil {
				t.Fatal(err)
			}
			disk.file = test.damage(disk.file)
			j, err = disk.start()
			if test.last == 0 {
				if !errors.Is(err, ErrDamaged) {
					t.Errorf("it opens: %v", err)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			if last, err := j.LastIndex(); err != nil || last != test.last {
				t.Errorf("the log ends at %d, want %d: %v", last, test.last, err)
			}
		})
	}
}

// TestOldRecordsAreVoid: what the file has from before the last start is never taken for new
// entries, although its numbers go on where the new ones end.
func TestOldRecordsAreVoid(t *testing.T) {
	disk := newTestDisk()
	for life, steps := range [][]step{
		{func(logs raft.LogStore, _ content) error { return logs.(*journal).start() }, add(1, 1, 1, 10), add(1, 2, 2, 10), add(1, 3, 3, 10)},
		{remove(2, 3), add(2, 2, 2, 10)},
		{},
	} {
		j, err := disk.start()
		if err != nil {
			t.Fatal(err)
		}
		if last, _ := j.LastIndex(); last != []uint64{0, 3, 2}[life] {
			t.Errorf("start %d: the log ends at %d", life, last)
		}
		run(j, content{}, steps)
		if err := j.close(); err != nil {
			t.Fatal(err)
		}
	}
}

// TestMoveThatFails: if entries cannot be moved into raft.db, the next write fails, whatever it
// writes. Nothing is lost: the journal has the entries.
func TestMoveThatFails(t *testing.T) {
	for name, write := range map[string]func(*journal) error{
		"log":    func(j *journal) error { return j.StoreLog(&raft.Log{Index: 6}) },
		"delete": func(j *journal) error { return j.DeleteRange(1, 1) },
		"vote":   func(j *journal) error { return j.Set([]byte("k"), nil) },
		"term":   func(j *journal) error { return j.SetUint64([]byte("k"), 1) },
	} {
		t.Run(name, func(t *testing.T) {
			disk := newTestDisk()
			j, err := disk.start()
			if err == nil {
				err = j.start()
			}
			if err != nil {
				t.Fatal(err)
			}
			want, _ := run(j, content{}, []step{add(1, 1, 1, 10), add(1, 2, 2, 10), add(1, 3, 3, 10), add(1, 4, 4, 10)})
			disk.left = 1 // the write to the other half
			want, _ = run(j, want, []step{add(1, 5, 5, 10)})
			j.moving.Wait()
			disk.out, disk.left = false, -1 // the disk works again
			if err := write(j); !errors.Is(err, errPower) {
				t.Errorf("the next write: %v", err)
			}
			if err := j.close(); err != nil {
				t.Fatal(err)
			}
			if j, err = disk.start(); err != nil {
				t.Fatal(err)
			}
			if has := read(t, j); !maps.Equal(has, want) {
				t.Errorf("the log has %v, want %v", indexes(has), indexes(want))
			}
		})
	}
}

// TestJournalIsDurable: nobody can cut the power here, so this looks at how the file is open.
func TestJournalIsDurable(t *testing.T) {
	f, err := journalDir(t.TempDir()).Create(make([]byte, 2*journalHalf))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if flags, err := unix.FcntlInt(f.(directFile).Fd(), unix.F_GETFL, 0); err != nil || flags&unix.O_DSYNC == 0 {
		t.Errorf("a write can return before the disk has it: flags %o, %v", flags, err)
	}
}

// A disk with sectors of 16 KiB refuses a direct write of 4 KiB. Every disk refuses one of a few
// bytes in the same way.
func TestJournalSurvivesLargeSectors(t *testing.T) {
	dir := journalDir(t.TempDir())
	f, err := dir.Create(make([]byte, 2*testHalf))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if n, err := f.WriteAt([]byte("record"), 1); n != 6 || err != nil {
		t.Fatalf("%d bytes written: %v", n, err)
	}
	if content, err := os.ReadFile(dir.path()); err != nil || string(content[1:7]) != "record" {
		t.Errorf("the record is not in the file: %v", err)
	}
	if flags, err := unix.FcntlInt(f.(directFile).Fd(), unix.F_GETFL, 0); err != nil || flags&unix.O_DSYNC == 0 {
		t.Errorf("writes are no longer durable: flags %o, %v", flags, err)
	}
}

// TestJournalInFiles uses real files, and begins with a log that has no journal yet.
func TestJournalInFiles(t *testing.T) {
	dir := t.TempDir()
	var want content
	for life := range uint64(3) {
		s, err := OpenStores(dir, testLog())
		if err != nil {
			t.Fatal(err)
		}
		if has := read(t, s.Logs); !maps.Equal(has, want) {
			t.Errorf("the log has %v, want %v", indexes(has), indexes(want))
		}
		want, _ = run(s.Logs, content{}, nil)
		for i := range uint64(20) {
			if i == 10 {
				if err := s.UseJournal(); err != nil {
					t.Fatal(err)
				}
			}
			if want, _ = run(s.Logs, read(t, s.Logs), []step{add(life, 20*life+i+1, 20*life+i+1, 5000)}); len(want) != int(20*life+i+1) {
				t.Fatalf("life %d, entry %d was not stored", life, i)
			}
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Truncate(filepath.Join(dir, "journal"), journalHalf); err != nil {
		t.Fatal(err)
	}
	if _, err := OpenStores(dir, testLog()); !errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), filepath.Join(dir, "journal")) {
		t.Errorf("half a journal: %v", err)
	}
}

// hungDeletes is a database whose deletions wait until the channel is closed.
type hungDeletes struct {
	testBase
	hold chan struct{}
}

func (b hungDeletes) DeleteRange(low, high uint64) error {
	<-b.hold
	return b.testBase.DeleteRange(low, high)
}

// On a slow disk, a leader would otherwise miss its time for a commit at each snapshot.
func TestCutDoesNotHoldUpNewEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newTestDisk()
		base := hungDeletes{testBase{d.db, d}, make(chan struct{})}
		j := newJournal(logsAndStable{base, base}, d, testHalf)
		if err := errors.Join(j.StoreLog(&raft.Log{Index: 1}), j.start(), j.StoreLog(&raft.Log{Index: 2})); err != nil {
			t.Fatal(err)
		}
		done := make(chan error, 2)
		go func() { done <- j.DeleteRange(1, 1) }()
		synctest.Wait()
		go func() { done <- j.StoreLog(&raft.Log{Index: 3}) }()
		synctest.Wait()
		if len(done) != 1 {
			t.Error("the entry waits for the cut")
		}
		close(base.hold)
		if err := errors.Join(<-done, <-done); err != nil {
			t.Fatal(err)
		}
		if first, _ := j.FirstIndex(); first != 2 {
			t.Errorf("the log begins at %d", first)
		}
	})
}
