package hraft

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// journalDir is a JournalDisk that keeps the journal in a directory.
type journalDir string

func (d journalDir) path() string { return filepath.Join(string(d), "journal") }

// Create preallocates the file by writing all of it, so that later writes need not sync a new file
// size or allocate blocks.
func (d journalDir) Create(content []byte) (JournalFile, error) {
	f, err := os.OpenFile(d.path(), os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	created, err := f.Stat()
	if err == nil {
		_, err = f.Write(content)
	}
	if err = errors.Join(err, f.Sync(), f.Close()); err == nil {
		err = synced(string(d))
	}
	if err != nil {
		if d.stillHas(created) == nil {
			_ = os.Remove(d.path()) // an incomplete file only wastes space
		}
		return nil, err
	}
	file, err := d.Open(content)
	if err != nil {
		return nil, err
	}
	if err := d.stillHas(created); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}

// stillHas returns an error unless the path leads to this file. A disk that was mounted there meanwhile
// has a journal of its own, which must stay as it is.
func (d journalDir) stillHas(journal fs.FileInfo) error {
	now, err := os.Stat(d.path())
	if err == nil && !os.SameFile(now, journal) {
		return fmt.Errorf("%s was replaced while the agent ran", d.path())
	}
	return err
}

// Open opens the file with O_DSYNC, so that each write is durable on return. Where the file system
// allows, it adds O_DIRECT, which saves CPU time and, on many disks, a separate flush.
func (d journalDir) Open(content []byte) (JournalFile, error) {
	f, err := d.open(content, unix.O_DSYNC|direct)
	if errors.Is(err, unix.EINVAL) {
		f, err = d.open(content, unix.O_DSYNC)
	}
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("%w or truncated: %s", ErrNoJournal, d.path())
	}
	if err != nil {
		return nil, err
	}
	return directFile{f}, nil
}

// directFile is a file that may be open with O_DIRECT.
type directFile struct{ *os.File }

// WriteAt gives up O_DIRECT if the file system refuses the write's alignment, as one with sectors
// larger than recordBlock does. O_DSYNC stays, so the write is as durable as before.
func (f directFile) WriteAt(data []byte, at int64) (int, error) {
	n, err := f.File.WriteAt(data, at)
	if !errors.Is(err, unix.EINVAL) {
		return n, err
	}
	flags, err := unix.FcntlInt(f.Fd(), unix.F_GETFL, 0)
	if err == nil {
		_, err = unix.FcntlInt(f.Fd(), unix.F_SETFL, flags&^direct)
	}
	if err != nil {
		return n, fmt.Errorf("switch off O_DIRECT for %s: %w", f.Name(), err)
	}
	return f.File.WriteAt(data, at)
}

func (d journalDir) open(content []byte, flags int) (*os.File, error) {
	f, err := os.OpenFile(d.path(), os.O_RDWR|flags, 0)
	if err != nil {
		return nil, err
	}
	if _, err := f.ReadAt(content, 0); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}
