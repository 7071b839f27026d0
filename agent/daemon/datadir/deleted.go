package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/raftlock/raftlock/agent/cluster/membership"
	"github.com/raftlock/raftlock/agent/cluster/recovery"
	"github.com/raftlock/raftlock/consensus/hraft"
	"github.com/raftlock/raftlock/internal/storage"
)

// ErrDeleted means that a Raft member's data was deleted while its agent ran. An operator has to
// decide how to continue: if the only member restarted with an empty directory, fencing tokens
// would start over.
var ErrDeleted = errors.New("the data directory was deleted or moved away while the agent ran")

// ErrReplaced is like ErrDeleted, but the directory has an agent's data. That may be the agent's real
// disk, which was mounted after its start.
var ErrReplaced = errors.New("the data directory was replaced while the agent ran")

const (
	// deletedFile is the marker file that a running member writes when its data directory, or a file
	// in it that a start needs, is deleted.
	deletedFile = "deleted"
	// serverIDFile is where package membership keeps the server id.
	serverIDFile = "server-id"
)

// deleted reports whether the directory, or what was in it, is gone.
func (d *Dir) deleted() bool {
	ours, err := d.lock.Stat()
	if err != nil {
		return false
	}
	there, err := os.Stat(d.File(lockFile))
	return errors.Is(err, fs.ErrNotExist) || err == nil && !os.SameFile(ours, there)
}

// serverID returns the server id that is stored at the directory's path now, or "" if none can be read.
func (d *Dir) serverID() string {
	id, _ := d.Load(serverIDFile)
	return string(id)
}

// markText is the first line of deletedFile. Each further line has the name and the hraft.FileID of a file that the
// agent had open.
const markText = "Data was deleted here while its agent ran.\n"

// mark writes deletedFile, which makes the next start fail until the files are back, or an operator removes it.
// open has the ids of Raft's open files, by path.
func (d *Dir) mark(open map[string]string) error {
	if err := os.MkdirAll(d.path, 0o700); err != nil {
		return err
	}
	text := markText + lockFile + " " + d.lockID + "\n"
	for _, path := range slices.Sorted(maps.Keys(open)) {
		text += d.name(path) + " " + open[path] + "\n"
	}
	return d.write(deletedFile, []byte(text))
}

func (d *Dir) unmark() error {
	if err := os.Remove(d.File(deletedFile)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// stillGone returns the files that have not come back since mark was written. A mark of an older release lists no
// files, and always stands for the whole directory, as lockFile does.
func (d *Dir) stillGone(mark string) ([]string, error) {
	listed, _ := strings.CutPrefix(mark, markText)
	if !strings.HasPrefix(listed, lockFile+" ") {
		return []string{lockFile}, nil
	}
	gone := d.missing(membership.Files())
	for line := range strings.Lines(listed) {
		name, id, _ := strings.Cut(strings.TrimSpace(line), " ")
		switch now, err := hraft.FileID(d.File(name)); {
		case id != "" && now == id:
		case storage.Failed(err):
			return nil, err
		default:
			gone = append(gone, name)
		}
	}
	return gone, nil
}

// unmarked returns an error if deletedFile exists. If the same files are back, it removes the mark instead. The
// snapshots are left to hraft.OpenStores, which knows which ones the log needs.
func (d *Dir) unmarked() error {
	mark, err := d.Load(deletedFile)
	if err != nil || mark == nil {
		return err
	}
	gone, err := d.stillGone(string(mark))
	if err != nil {
		return err
	}
	if len(gone) == 0 {
		return d.unmark()
	}
	pending, pendingErr := recovery.Pending(d)
	id, idErr := d.Load(serverIDFile)
	switch {
	case storage.Failed(pendingErr):
		return pendingErr
	case storage.Failed(idErr):
		return idErr
	case !slices.Contains(gone, lockFile) && pending:
		return d.unmark() // the recovered cluster has files of its own
	case !slices.Contains(gone, lockFile):
		return fmt.Errorf("%w: %s has lost %s (%w while the agent ran), and its file %q records that. "+
			"Move the original back if you still have it. %s",
			ErrIncomplete, d.path, strings.Join(gone, ", "), hraft.ErrGone, deletedFile, d.copyAdvice())
	case len(id) > 0:
		return fmt.Errorf("%w, and has a server's data\n"+
			"if this is the agent's own directory, such as a disk that was mounted late, delete %s and start the agent again. %s",
			ErrReplaced, d.File(deletedFile), d.copyAdvice())
	}
	return fmt.Errorf("%w, so its locks and fencing tokens are lost\n"+
		"move the directory back if you still have it; to start as a new server, delete %s and start the agent again. "+
		"If the cluster has other hosts, --join must name one that runs\n%s",
		ErrDeleted, d.File(deletedFile), d.copyAdvice())
}

// copyAdvice says who may start from a copy, such as a move to another disk leaves. A sole voter loses less that way
// than with an empty directory. Any other voter would forget votes and entries that the others rely on.
func (d *Dir) copyAdvice() string {
	return "A copy, as after a move to another disk, may lack locks and fencing tokens, so only the cluster's sole voter " +
		"may start from one: stop the applications, put the copy in place, delete " + d.File(deletedFile) +
		", and start the agent. See \"Data that cannot be used\" in recover.md"
}
