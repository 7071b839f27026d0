package daemon

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"github.com/raftlock/raftlock/internal/chore"
)

// ErrDeleted: the data of a Raft member was deleted while its agent ran. If the agent
// started again with an empty directory, and it was the only member, fencing tokens would
// begin again from the start. So a person has to decide.
var ErrDeleted = errors.New("the data directory was deleted or moved away while the agent ran")

const (
	// deletedFile is left in a directory that was deleted under a running member.
	deletedFile = "deleted"
	// deletedPause is the pause between two checks whether the directory is still there.
	deletedPause = 2 * time.Second
	// deletedLoud is the pause between two log lines about a deleted directory.
	deletedLoud = time.Minute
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

// mark leaves a file because of which the next start fails, until a person has decided
// what to do.
func (d *dataDir) mark() error {
	if err := os.MkdirAll(d.path, 0o700); err != nil {
		return err
	}
	return d.write(deletedFile, []byte("Data was deleted here while its agent ran.\n"))
}

// unmarked fails if there is such a file.
func (d *dataDir) unmarked() error {
	if mark, err := d.Load(deletedFile); err != nil || mark == nil {
		return err
	}
	return fmt.Errorf("%w, and with it what it knew of locks and tokens\n"+
		"move the directory back if you still have it; to begin anew, as a new server, delete %s and start the agent again. "+
		"If the cluster has other hosts, --join must name one that runs, or this agent may start a second cluster", ErrDeleted, d.file(deletedFile))
}

// watchData reports it when somebody deletes the data of the running agent. The agent
// goes on with what it has in memory, so its applications lose nothing until it stops.
func (d *Daemon) watchData(ctx context.Context) error {
	var logged time.Time
	marked := false
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-chore.After(deletedPause):
		}
		if !d.data.deleted() {
			continue
		}
		if d.agent.Node() != nil && !marked {
			err := d.data.mark()
			if marked = err == nil; err != nil {
				d.log.Warn("nothing can be written where the data directory was: the next start will begin anew", "error", err)
			}
		}
		d.agent.ReportProblem("the data directory " + d.opt.DataDir + " was deleted or moved away: when this agent stops, what it knows of locks and tokens is lost")
		if time.Since(logged) >= deletedLoud {
			logged = time.Now()
			d.log.Error("the data directory was deleted or moved away; all that this agent knows is lost when it stops", "path", d.opt.DataDir)
		}
	}
}
