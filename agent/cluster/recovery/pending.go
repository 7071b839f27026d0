package recovery

import "github.com/raftlock/raftlock/agent/cluster/membership"

// Pending reports whether Finish has a switch to a new cluster to complete.
func Pending(store membership.Store) (bool, error) {
	rec, err := load(store)
	return err == nil && rec.Next != nil, err
}
