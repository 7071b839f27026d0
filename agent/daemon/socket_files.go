package daemon

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"slices"
	"time"

	"github.com/raftlock/raftlock/internal/chore"
)

// socketCheckInterval is the interval between checks for deleted sockets.
const socketCheckInterval = 2 * time.Second

// socketFile is the file of a socket on which the agent listens.
type socketFile struct {
	path     string
	original fs.FileInfo // nil if the agent cannot see it: a socket from systemd can be abstract, or outside a sandbox
	cure     string
}

// newSocketFile remembers the file at path. activated is true if systemd has created it, normally from this unit.
func newSocketFile(path string, activated bool, unit string) socketFile {
	f := socketFile{path: path, cure: "restart the agent"}
	f.original, _ = os.Stat(path)
	if activated { // a restarted agent would get the same socket again
		f.cure = "restart its socket unit, as in systemctl restart " + unit
	}
	return f
}

func (f socketFile) deleted() bool {
	if f.original == nil {
		return false
	}
	current, err := os.Stat(f.path)
	return errors.Is(err, fs.ErrNotExist) || (err == nil && !os.SameFile(f.original, current))
}

// watchSockets warns once of each file that is deleted, until ctx ends. The agent stays ready, because it still
// serves its open connections and its cluster.
func (d *Daemon) watchSockets(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-chore.After(socketCheckInterval):
		}
		d.sockets = slices.DeleteFunc(d.sockets, func(f socketFile) bool {
			deleted := f.deleted()
			if deleted {
				d.log.Warn("the socket file was deleted or replaced, so no new client can connect: "+f.cure, "socket", f.path)
			}
			return deleted
		})
	}
}
