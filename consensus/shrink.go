package consensus

import (
	"log/slog"

	"github.com/raftlock/raftlock/consensus/hraft"
)

// Shrink frees the space of an oversized log in dir, even on a full disk. See hraft.Shrink.
func Shrink(dir string, log *slog.Logger) error {
	empty := func() hraft.Machine { return newMachine(Config{}, &timedEntries{}) }
	return hraft.Shrink(dir, empty, storedApplied, log)
}
