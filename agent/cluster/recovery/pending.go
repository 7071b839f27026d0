package recovery

import "github.com/raftlock/raftlock/agent/cluster/membership"

// Pending reports whether Finish has a switch to a new cluster to complete. After an error it returns false, and
// Finish reports the error.
func Pending(store membership.Store) bool {
	rec, err := load(store)
	return err == nil && rec.Next != nil
}
