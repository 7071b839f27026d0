package membership

import (
	"encoding/json"
	"errors"

	"github.com/raftlock/raftlock/fsm/command"
)

// Identity says which server an agent is, and to which cluster it belongs.
type Identity struct {
	ServerID  string `json:"server_id"`
	ClusterID string `json:"cluster_id"`
	// Member is true if the agent runs a Raft server.
	Member bool `json:"member,omitempty"`
	// Version is the cluster version that a binary must support to use the data. See Bootstrap.Mark.
	Version uint32 `json:"version"`
	// VersionFirst carries over Bootstrap.VersionFirst from the former identity, so that a recovery
	// or restore does not raise the cluster version as a side effect.
	VersionFirst uint32 `json:"version_first,omitempty"`
}

// VersionFirstOf returns what Bootstrap.VersionFirst would for this store, or 0 if the store has
// no valid record. It fails only if the store does.
func VersionFirstOf(store Store) (uint32, error) {
	var r record
	if data, err := store.Load(recordKey); err != nil || json.Unmarshal(data, &r) != nil {
		return 0, err
	}
	return r.VersionFirst, nil
}

// Become writes a new identity to an agent's store. The agent must not be running.
// Become is safe to repeat, and has to be repeated after an error.
func Become(store Store, id Identity) error {
	record, err := json.Marshal(record{
		Version: int(max(id.Version, command.VersionFirst)), VersionFirst: id.VersionFirst,
		ServerID: id.ServerID, Cluster: id.ClusterID, Listed: id.Member,
	})
	if err != nil {
		return err
	}
	return errors.Join(store.Save(serverIDKey, []byte(id.ServerID)), store.Save(recordKey, record))
}
