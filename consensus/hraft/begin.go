package hraft

import (
	"errors"
	"fmt"
	"io"

	"github.com/hashicorp/raft"
)

// beginTerm is the term of the snapshot with which a cluster begins.
const beginTerm = 1

// Begin initializes empty stores for the only voter of a new cluster, from a snapshot that state
// writes. The log continues after index, which must be above 1: at index 1, the snapshot's
// placeholder entry (see markSnapshot) would be replicated instead of the snapshot. After an error
// the stores cannot be used.
func (s *Stores) Begin(id raft.ServerID, address string, index uint64, state func(io.Writer) error) error {
	members := raft.Configuration{Servers: []raft.Server{{ID: id, Address: raft.ServerAddress(address)}}}
	sink, err := s.Snapshots.Create(raft.SnapshotVersionMax, index, beginTerm, members, index, peerEncoder{})
	if err != nil {
		return fmt.Errorf("create the first snapshot: %w", err)
	}
	if err := state(sink); err != nil {
		return errors.Join(fmt.Errorf("write the first snapshot: %w", err), sink.Cancel())
	}
	if err := sink.Close(); err != nil {
		return fmt.Errorf("close the first snapshot: %w", err)
	}
	if err := s.Stable.SetUint64([]byte(StoredTerm), beginTerm); err != nil {
		return fmt.Errorf("store the initial Raft term: %w", err)
	}
	return nil
}

// peerEncoder implements the only method of a transport that snapshot stores call.
type peerEncoder struct{ raft.Transport }

func (peerEncoder) EncodePeer(_ raft.ServerID, a raft.ServerAddress) []byte { return []byte(a) }
