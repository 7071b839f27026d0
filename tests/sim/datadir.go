package sim

import (
	"errors"
	"io/fs"

	"github.com/raftlock/raftlock/agent/cluster/recovery"
	"github.com/raftlock/raftlock/consensus/hraft"
)

// dataDir is a host's disk as the data directory of its agent. Raft's files in it are those
// that the disk's Logs, Stable and Snapshots return. Other directories can have Raft's files
// too.
type dataDir struct{ *KV }

var _ recovery.Disk = dataDir{}

// Load returns nil and no error for a file that does not exist.
func (d dataDir) Load(key string) ([]byte, error) {
	v, err := d.KV.Load(key)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return v, err
}

// Move renames a file or a directory.
func (d dataDir) Move(from, to string) error {
	return d.v.write(&write{parts: 1, syncs: syncsOfFile, apply: func(v *volume, _ int) { v.move(from, to) }})
}

func (v *volume) move(from, to string) {
	if value, is := v.files[from]; is {
		delete(v.files, from)
		v.files[to] = value
		return
	}
	folder := v.folders[from]
	delete(v.folders, from)
	if from == recovery.RaftDir {
		folder = newVolume(v.d)
		folder.raftFiles, v.raftFiles = v.raftFiles, noRaftFiles()
	}
	switch {
	case folder == nil:
	case to == recovery.RaftDir:
		v.raftFiles = folder.raftFiles
	default:
		v.folders[to] = folder
	}
}

// NewRaft makes empty Raft stores in a directory.
func (d dataDir) NewRaft(folder string) (*hraft.Stores, error) {
	made := newVolume(d.v.d)
	made.inc = d.v.inc
	err := d.v.write(&write{parts: 1, syncs: syncsOfOpen + 1, apply: func(v *volume, _ int) { v.folders[folder] = made }})
	return &hraft.Stores{Logs: &logStore{made}, Stable: &stableStore{made}, Snapshots: &snapshotStore{made}}, err
}
