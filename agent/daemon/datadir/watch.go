package datadir

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"
	"golang.org/x/time/rate"

	"github.com/raftlock/raftlock/agent/cluster/membership"
	"github.com/raftlock/raftlock/consensus/hraft"
	"github.com/raftlock/raftlock/internal/finding"
)

// deletedLogInterval is the interval between log lines about a deleted directory.
const deletedLogInterval = time.Minute

// Watch notices when the data directory of the running agent loses a file that a start needs. The agent goes on
// with what it has in memory, so its applications lose nothing until it stops. Only one goroutine uses a Watch.
type Watch struct {
	Dir      *Dir
	ServerID func() string
	// IsMember reports whether the agent runs Raft now. If so, Stores returns the stores that it uses.
	IsMember func() bool
	Stores   func() *hraft.Stores
	Unit     UnitDirectories
	// Problems gets the loss of the whole directory.
	Problems *finding.Board
	Log      *slog.Logger

	logged rate.Sometimes
	marked loss // for what it has written deletedFile, which an operator may have removed since
	// identity has the files that membership.CheckFiles last accepted. An element is nil for a missing one.
	identity []fs.FileInfo
}

// loss says what a data directory has lost.
type loss int

const (
	lostNothing loss = iota
	lostFiles
	lostDirectory // with the mark for lostFiles, if it had one
)

// CheckAndMark returns the fault of single files, and keeps the directory marked while a member's file is gone. It
// reports the loss of the whole directory itself.
func (w *Watch) CheckAndMark() error {
	member := w.IsMember()
	if w.Dir.deleted() {
		w.keepMarked(lostDirectory, member)
		w.reportDeleted()
		return nil
	}
	w.Problems.Set(finding.DataDeleted, nil)
	gone, fault := w.checkFiles(member || w.marked != lostNothing)
	switch {
	case len(gone) > 0:
		w.keepMarked(lostFiles, member)
		return fmt.Errorf("the data directory %s has lost %s (%w): move the original back, not a copy, "+
			"or see docs/operate.md#the-data-directory-was-deleted-or-moved-away", w.Dir.path, strings.Join(gone, ", "), hraft.ErrGone)
	case fault == nil:
		w.unmark()
	case errors.Is(fault, fs.ErrPermission) && w.Unit.systemdRepairs(w.Dir.path):
		return nil
	}
	return fault
}

// checkFiles returns the names of a member's files that are gone, and the first other fault.
func (w *Watch) checkFiles(member bool) (gone []string, fault error) {
	fault = hraft.CheckAccess(w.Dir.File(lockFile), unix.R_OK|unix.W_OK)
	for _, name := range append(membership.Files(), memberFile) {
		fault = cmp.Or(fault, hraft.CheckAccess(w.Dir.File(name), unix.R_OK))
	}
	if member {
		gone = w.Dir.missing(membership.Files())
		for _, f := range w.Stores().CheckFiles() {
			if errors.Is(f.Err, hraft.ErrGone) {
				gone = append(gone, w.Dir.name(f.Path))
			} else {
				fault = cmp.Or(fault, f.Err)
			}
		}
	}
	if gone != nil || fault != nil {
		return gone, fault
	}
	err := w.checkIdentity()
	if err == nil && !member {
		_, err = w.Dir.Member() // a former member needs its files too
	}
	if errors.Is(err, membership.ErrRecord) || errors.Is(err, membership.ErrLater) || errors.Is(err, ErrIncomplete) {
		return nil, fmt.Errorf("%s: %w: see docs/recover.md#data-that-cannot-be-used", w.Dir.path, err)
	}
	return nil, nil // other errors, such as a lack of descriptors, say nothing about the next start
}

// checkIdentity reads the server id and the bootstrap record as a start does, but only after stat shows a change.
func (w *Watch) checkIdentity() error {
	var now []fs.FileInfo
	for _, name := range membership.Files() {
		info, _ := os.Stat(w.Dir.File(name)) // CheckFiles finds out why there is none
		now = append(now, info)
	}
	if slices.EqualFunc(now, w.identity, unchanged) {
		return nil
	}
	err := membership.CheckFiles(w.Dir)
	if err == nil {
		w.identity = now
	}
	return err
}

func unchanged(a, b fs.FileInfo) bool {
	if a == nil || b == nil {
		return a == b
	}
	return os.SameFile(a, b) && a.Size() == b.Size() && a.ModTime().Equal(b.ModTime())
}

// keepMarked marks a member's directory once for each loss. After that it only renews the date of the mark, or a cleaner of old
// files would delete that too.
func (w *Watch) keepMarked(what loss, member bool) {
	if w.marked == what {
		_ = os.Chtimes(w.Dir.File(deletedFile), time.Now(), time.Now()) // an operator may have removed it
		return
	}
	if !member {
		return
	}
	if err := w.Dir.mark(w.Stores().OpenFiles()); err != nil {
		w.Log.Warn("cannot mark the deleted data directory: the agent will start as a new server next time", "error", err)
		return
	}
	w.marked = what
}

func (w *Watch) unmark() {
	if w.marked != lostNothing && w.Dir.unmark() == nil { // after an error, the next check tries again
		w.marked = lostNothing
	}
}

// reportDeleted reports that the whole directory is gone, or is another one now.
func (w *Watch) reportDeleted() {
	dir := w.Dir.path
	w.logged.Interval = deletedLogInterval
	if id := w.Dir.serverID(); id != "" && id != w.ServerID() {
		w.Problems.Set(finding.DataDeleted, finding.DataReplaced.New(finding.Values{"directory": dir}))
		w.logged.Do(func() {
			w.Log.Error("the data directory was replaced; stop this agent, which does not use that data", "path", dir)
		})
		return
	}
	w.Problems.Set(finding.DataDeleted, finding.DataDeleted.New(finding.Values{"directory": dir}))
	w.logged.Do(func() {
		w.Log.Error("the data directory was deleted or moved away; this agent's state is lost when it stops", "path", dir)
	})
}
