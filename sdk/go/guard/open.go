package guard

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// Open returns a guard that keeps the tokens in the file at path. If there is no such
// file, Open creates it with mode 0600; the directory must exist. No other guard can open
// the file until Close, or until this process exits. Open follows symbolic links. Errors:
// ErrInvalid, ErrInUse, ErrCorrupt, and those of the file system. Each error names the path.
func Open(path string, opts ...Option) (*Guard, error) {
	if err := InMemory(opts...).err; err != nil {
		return nil, fmt.Errorf("open guard %s: %w", path, err)
	}
	real, err := resolveLinks(path)
	if err != nil {
		return nil, fmt.Errorf("open guard %s: %w", path, err)
	}
	d, err := openDir(real)
	if err != nil {
		return nil, fmt.Errorf("open guard %s: %w", path, err)
	}
	g, err := openIn(d, filepath.Base(real), randomSalt, logBytesMin, opts...)
	if err != nil {
		_ = d.close()
		return nil, fmt.Errorf("open guard %s: %w", path, err)
	}
	return g, nil
}

// resolveLinks returns path with its symbolic links resolved. Two names of the same file then share
// one lock, and a compaction replaces the file instead of the link.
func resolveLinks(path string) (string, error) {
	path, err := filepath.Abs(path)
	if err != nil {
		return "", err
	}
	real, err := filepath.EvalSymlinks(path)
	if !errors.Is(err, os.ErrNotExist) {
		return real, err
	}
	if _, err := os.Lstat(path); err == nil {
		return "", fmt.Errorf("dangling symbolic link: %w", os.ErrNotExist)
	}
	dir, err := filepath.EvalSymlinks(filepath.Dir(path))
	return filepath.Join(dir, filepath.Base(path)), err
}

func openIn(d disk, name string, newSalt func() [8]byte, rewriteMin int, opts ...Option) (*Guard, error) {
	log, c, err := openLog(d, name, newSalt, rewriteMin)
	if err != nil {
		return nil, err
	}
	g := InMemory(opts...)
	g.log, g.batchNumber, g.highest = log, 1, c.highest
	return g, nil
}

// osDisk is a directory in the file system of the operating system.
type osDisk struct {
	path string
	dir  *os.File
	lock *os.File // locked as long as it is open
}

// openDir opens the directory of the file at path, and takes the lock of the file.
func openDir(path string) (*osDisk, error) {
	lock, err := os.OpenFile(path+lockSuffix, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	if err := tryLock(lock); err != nil {
		_ = lock.Close()
		return nil, err
	}
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		_ = lock.Close()
		return nil, err
	}
	return &osDisk{path: filepath.Dir(path), dir: dir, lock: lock}, nil
}

func (d *osDisk) at(name string) string { return filepath.Join(d.path, name) }

func (d *osDisk) read(name string) ([]byte, error) { return os.ReadFile(d.at(name)) }

func (d *osDisk) create(name string) (file, error) {
	f, err := os.OpenFile(d.at(name), os.O_CREATE|os.O_TRUNC|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return nil, err
	}
	return osFile{f}, nil
}

func (d *osDisk) truncate(name string, size int64) (file, error) {
	f, err := os.OpenFile(d.at(name), os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return nil, err
	}
	if err := f.Truncate(size); err != nil {
		_ = f.Close()
		return nil, err
	}
	return osFile{f}, nil
}

func (d *osDisk) rename(from, to string) error { return os.Rename(d.at(from), d.at(to)) }

func (d *osDisk) remove(name string) error { return os.Remove(d.at(name)) }

func (d *osDisk) syncDir() error { return d.dir.Sync() }

// close releases the file lock last, because another guard may open the file from then on.
func (d *osDisk) close() error { return errors.Join(d.dir.Close(), d.lock.Close()) }

type osFile struct{ f *os.File }

func (o osFile) write(b []byte) error { _, err := o.f.Write(b); return err }

func (o osFile) sync() error { return o.f.Sync() }

func (o osFile) close() error { return o.f.Close() }
