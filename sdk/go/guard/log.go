package guard

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
)

const (
	// logBytesMin is the size below which a log is never compacted.
	logBytesMin = 1 << 20
	// logGrowth is the ratio of log size to live records at which a log is compacted.
	logGrowth = 4

	newSuffix  = ".new"
	lockSuffix = ".lock"
)

// disk is one directory of the file system, with the operations that the log needs. A crash may
// undo a create, rename or remove until syncDir is called.
type disk interface {
	// read returns the whole file, or fs.ErrNotExist if there is none.
	read(name string) ([]byte, error)
	// create makes an empty file. It replaces an old one.
	create(name string) (file, error)
	// truncate cuts off everything after size bytes, and opens the file for appending.
	truncate(name string, size int64) (file, error)
	rename(from, to string) error
	remove(name string) error
	syncDir() error
	// close closes the directory and releases its lock.
	close() error
}

// file is a file to which the log appends.
type file interface {
	write([]byte) error
	sync() error
	close() error
}

// log is the file of a guard. Only one caller at a time may use it.
type log struct {
	disk      disk
	name      string
	newSalt   func() [8]byte
	file      file
	salt      [8]byte // the file's salt
	lastBatch uint64  // the number of the last batch
	size      int     // bytes
	// When size is above rewriteAt, the log is compacted. rewriteAt is never below
	// rewriteMin.
	rewriteAt, rewriteMin int
}

func randomSalt() (salt [8]byte) {
	_, _ = rand.Read(salt[:]) // it never fails
	return salt
}

// openLog reads the file and returns its content; if there is no file, it makes one.
// It fsyncs the file before it returns: after a process crash the last batch may be only in the
// page cache, and the guard relies on that batch from now on.
func openLog(d disk, name string, newSalt func() [8]byte, rewriteMin int) (*log, *contents, error) {
	l := &log{disk: d, name: name, newSalt: newSalt, rewriteMin: rewriteMin}
	if err := d.remove(name + newSuffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, nil, err
	}
	data, err := d.read(name)
	if errors.Is(err, fs.ErrNotExist) {
		return l, &contents{highest: map[string]uint64{}}, l.rewrite(nil)
	}
	if err != nil {
		return nil, nil, err
	}
	c, err := decode(data)
	if err != nil {
		return nil, nil, err
	}
	if l.file, err = d.truncate(name, int64(c.intactBytes)); err != nil {
		return nil, nil, err
	}
	if err := errors.Join(l.file.sync(), d.syncDir()); err != nil {
		_ = l.file.close()
		return nil, nil, err
	}
	l.salt, l.lastBatch, l.size = c.salt, c.batches, c.intactBytes
	l.setRewriteAt(c.logBytes())
	return l, c, nil
}

// logBytes returns about how many bytes a log with just this content has.
func (c *contents) logBytes() int {
	n := headerBytes
	for resource := range c.highest {
		n += recordBytes + len(resource)
	}
	return n
}

func (l *log) setRewriteAt(live int) { l.rewriteAt = max(l.rewriteMin, logGrowth*live) }

func (l *log) tooLong() bool { return l.size > l.rewriteAt }

// append writes one batch to the disk. After an error the log can no longer be used.
func (l *log) append(records []record) error {
	b := encodeBatch(l.salt, l.lastBatch+1, records)
	if err := l.file.write(b); err != nil {
		return err
	}
	if err := l.file.sync(); err != nil {
		return err
	}
	l.lastBatch++
	l.size += len(b)
	return nil
}

// rewrite writes a new log with just these records, and renames it over the old log.
//
// A failure to write the new log is not an error if there is an old log: that stays in use, and
// rewrite is retried when its size has doubled. After an error the log is unusable, because it is
// unknown which file would survive a crash.
func (l *log) rewrite(records []record) error {
	next, err := l.writeNew(records)
	if err != nil {
		_ = l.disk.remove(l.name + newSuffix)
		if l.file == nil {
			return err // there is no old log to fall back on
		}
		l.rewriteAt = 2 * l.size
		return nil
	}
	if err := l.disk.rename(l.name+newSuffix, l.name); err != nil {
		_ = next.file.close()
		return err
	}
	// Sync the directory before the first batch goes to the new log. Otherwise a crash
	// could bring back the old one.
	if err := l.disk.syncDir(); err != nil {
		_ = next.file.close()
		return err
	}
	if l.file != nil {
		_ = l.file.close()
	}
	l.file, l.salt, l.lastBatch, l.size = next.file, next.salt, next.lastBatch, next.size
	l.setRewriteAt(l.size)
	return nil
}

// writeNew writes the new log beside the old one, and syncs it.
func (l *log) writeNew(records []record) (*log, error) {
	f, err := l.disk.create(l.name + newSuffix)
	if err != nil {
		return nil, err
	}
	next := &log{file: f, salt: l.newSalt()}
	if err := next.writeRecords(records); err != nil {
		_ = f.close()
		return nil, err
	}
	return next, nil
}

func (l *log) writeRecords(records []record) error {
	header := encodeHeader(l.salt)
	if err := l.file.write(header); err != nil {
		return err
	}
	l.size = len(header)
	for len(records) > 0 {
		n, size := 0, 0
		for n < len(records) && size+records[n].size() <= batchBytesMax {
			size += records[n].size()
			n++
		}
		b := encodeBatch(l.salt, l.lastBatch+1, records[:n])
		if err := l.file.write(b); err != nil {
			return err
		}
		l.lastBatch++
		l.size += len(b)
		records = records[n:]
	}
	return l.file.sync()
}

func (l *log) close() error {
	err := errors.Join(l.file.close(), l.disk.close())
	if err != nil {
		return fmt.Errorf("close %s: %w", l.name, err)
	}
	return nil
}
