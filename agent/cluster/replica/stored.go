package replica

import (
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftlock/raftlock/consensus/hraft"
	"github.com/raftlock/raftlock/fsm"
)

// StoredState reads the state from the disk, without starting the server. It applies the whole log, so it may include
// entries that were never committed. While the server runs, it returns ErrRunning.
func (s *Server) StoredState() (*fsm.State, error) { return readStores(s, replay) }

// StoredAge returns how long ago the last entry of the log on the disk was written, by the wall clock that Raft reads.
// While the server runs, it returns ErrRunning.
func (s *Server) StoredAge() (time.Duration, error) {
	return readStores(s, func(stores hraft.Config) (time.Duration, error) {
		end, err := hraft.StoredEnd(stores)
		return time.Since(end.AppendedAt).Abs(), err
	})
}

// readStores opens and repairs the stores for one call of read.
func readStores[T any](s *Server, read func(hraft.Config) (T, error)) (found T, err error) {
	s.changing <- struct{}{}
	defer func() { <-s.changing }()
	if s.stores != nil {
		return found, ErrRunning
	}
	stores, err := s.cfg.Open()
	if err != nil {
		return found, fmt.Errorf("open the Raft stores: %w", err)
	}
	cfg := hraft.Config{Logs: stores.Logs, Stable: stores.Stable, Snapshots: stores.Snapshots}
	if err = hraft.RepairStores(cfg); err == nil {
		found, err = read(cfg)
	}
	return found, errors.Join(err, stores.Close())
}

// replay applies the log to the newest snapshot.
func replay(stores hraft.Config) (*fsm.State, error) {
	kept, err := stores.Snapshots.List()
	if err != nil {
		return nil, fmt.Errorf("list snapshots: %w", err)
	}
	state, next := fsm.New(), uint64(1)
	if len(kept) > 0 {
		_, snapshot, err := stores.Snapshots.Open(kept[0].ID)
		if err != nil {
			return nil, fmt.Errorf("open the snapshot: %w", err)
		}
		defer snapshot.Close()
		if state, err = fsm.Restore(snapshot); err != nil {
			return nil, err
		}
		next = kept[0].Index + 1
	}
	last, err := stores.Logs.LastIndex()
	if err != nil {
		return nil, fmt.Errorf("find the end of the Raft log: %w", err)
	}
	for ; next <= last; next++ {
		var l raft.Log
		if err := stores.Logs.GetLog(next, &l); err != nil {
			return nil, fmt.Errorf("read Raft log entry %d: %w", next, err)
		}
		if l.Type == raft.LogCommand {
			state.Apply(l.Index, l.Term, l.Data)
		}
	}
	return state, nil
}
