package daemon

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"golang.org/x/time/rate"

	"github.com/raftlock/raftlock/internal/chore"
)

// ErrDeleted means that a Raft member's data was deleted while its agent ran. An operator has to
// decide how to continue: if the only member restarted with an empty directory, fencing tokens
// would start over.
var ErrDeleted = errors.New("the data directory was deleted or moved away while the agent ran")

// errReplaced is like ErrDeleted, but the directory has an agent's data. That may be the agent's real
// disk, which was mounted after its start.
var errReplaced = errors.New("the data directory was replaced while the agent ran")

const (
	// deletedFile is the marker file that a running member writes when its data directory is
	// deleted.
	deletedFile = "deleted"
	// serverIDFile is where package membership keeps the server id.
	serverIDFile = "server-id"
	// deletedCheckInterval is the interval between checks whether the directory is still there.
	deletedCheckInterval = 2 * time.Second
	// deletedLogInterval is the interval between log lines about a deleted directory.
	deletedLogInterval = time.Minute
)

// deleted reports whether the directory, or what was in it, is gone.
func (d *dataDir) deleted() bool {
	ours, err := d.lock.Stat()
	if err != nil {
		return false
	}
	there, err := os.Stat(d.file(lockFile))
	return errors.Is(err, fs.ErrNotExist) || err == nil && !os.SameFile(ours, there)
}

// serverID returns the server id that is stored at the directory's path now, or "" if none can be read.
func (d *dataDir) serverID() string {
	id, _ := d.Load(serverIDFile)
	return string(id)
}

// mark writes deletedFile, which makes the next start fail until an operator removes it.
func (d *dataDir) mark() error {
	if err := os.MkdirAll(d.path, 0o700); err != nil {
		return err
	}
	return d.write(deletedFile, []byte("Data was deleted here while its agent ran.\n"))
}

// unmarked returns an error if deletedFile exists.
func (d *dataDir) unmarked() error {
	if mark, err := d.Load(deletedFile); err != nil || mark == nil {
		return err
	}
	if d.serverID() != "" {
		return fmt.Errorf("%w, and has a server's data\n"+
			"if this is the agent's own directory, such as a disk that was mounted late, delete %s and start the agent again. "+
			"Do not start from a copy, which may lack locks and fencing tokens: see \"Data that cannot be used\" in recover.md", errReplaced, d.file(deletedFile))
	}
	return fmt.Errorf("%w, so its locks and fencing tokens are lost\n"+
		"move the directory back if you still have it; to start as a new server, delete %s and start the agent again. "+
		"If the cluster has other hosts, --join must name one that runs and --expect must not be 1, or this agent may start a second cluster", ErrDeleted, d.file(deletedFile))
}

// watchData reports a problem when somebody deletes the data of the running agent. The agent
// goes on with what it has in memory, so its applications lose nothing until it stops.
func (d *Daemon) watchData(ctx context.Context) error {
	logged := rate.Sometimes{Interval: deletedLogInterval}
	marked := false
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-chore.After(deletedCheckInterval):
		}
		if !d.data.deleted() {
			continue
		}
		if d.agent.Node() != nil && !marked {
			err := d.data.mark()
			if marked = err == nil; err != nil {
				d.log.Warn("cannot mark the deleted data directory: the agent will start as a new server next time", "error", err)
			}
		}
		if id := d.data.serverID(); id != "" && id != d.agent.ServerID() {
			d.agent.ReportProblem("the data directory " + d.opt.DataDir + " was replaced, as by a disk that was mounted late: stop this agent, which does not use that data")
			logged.Do(func() {
				d.log.Error("the data directory was replaced; stop this agent, which does not use that data", "path", d.opt.DataDir)
			})
			continue
		}
		d.agent.ReportProblem("the data directory " + d.opt.DataDir + " was deleted or moved away: its copy of the locks and tokens is lost when this agent stops")
		logged.Do(func() {
			d.log.Error("the data directory was deleted or moved away; this agent's state is lost when it stops", "path", d.opt.DataDir)
		})
	}
}
