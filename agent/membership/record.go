package membership

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/link/linkpb"
)

// recordKey is the key of the record in the store.
const recordKey = "bootstrap"

// forgottenMax is the highest number of forgotten promises that are remembered.
const forgottenMax = 8

// record is everything that must survive a restart. It is always saved as a whole, so
// that each step is a single write. For example, a founder's list and its own promise
// to this list are saved together, so a crash cannot happen between them.
type record struct {
	// Version is the lowest cluster version that a program must know to use this data
	// directory. Older programs refuse to start. See Mark.
	Version int `json:"version"`
	// VersionFirst is the highest cluster version that is known to every program that has
	// used the data directory. An older program that does not know this field drops it.
	VersionFirst uint32 `json:"version_first,omitempty"`
	// ServerID is the server that the record belongs to. It shows if only a part of a
	// data directory was copied.
	ServerID string `json:"server_id"`
	// Cluster is the cluster that this agent belongs to. It is never cleared: an agent
	// that has ever belonged to a cluster is never eligible again.
	Cluster string `json:"cluster,omitempty"`
	// Listed: this agent runs a Raft server. It does if it is on the first list of its
	// cluster, or if the leader has made it a member later. See JoinRaft and LeaveRaft.
	Listed bool `json:"listed,omitempty"`
	// Members are the members of Raft when the leader made this agent one of them. It is
	// empty for an agent that has only been a member since the first start.
	Members []peer `json:"members,omitempty"`
	// Voters is the target number of voters at that time. 0: the leader did not say.
	Voters int `json:"voters,omitempty"`
	// Own is the list that this agent has made as founder. If its id is the same as
	// Cluster, the list is complete; otherwise the agent still asks for promises. Every
	// other list that this agent has ever made is abandoned.
	Own *list `json:"own,omitempty"`
	// Founded: this agent is the founder, and its Raft has stored the list on disk.
	Founded bool `json:"founded,omitempty"`
	// Told is true once all other agents on the list have acknowledged that they should start.
	Told bool `json:"told,omitempty"`
	// Promise is the one list that this agent is promised to. A founder is promised to
	// its own list.
	Promise *list `json:"promise,omitempty"`
	// Forgotten has the cluster ids of promises that the operator ended with Forget.
	// Such a list may turn out to be complete. If this agent is still free then, it
	// starts Raft for that cluster anyway.
	Forgotten []string `json:"forgotten,omitempty"`
}

// list is a founder's list of agents for the first start.
type list struct {
	ClusterID string `json:"cluster_id"`
	Founder   string `json:"founder"`
	Members   []peer `json:"members"`
}

// peer is one agent of a list.
type peer struct {
	Name     string `json:"name"`
	ServerID string `json:"server_id"`
	Address  string `json:"address"`
}

// Belongs reports whether the agent that owns a store belongs to a cluster already. Use
// it only for information: if the record cannot be read, the result is false.
func Belongs(s Store) bool {
	var r record
	data, err := s.Load(recordKey)
	return err == nil && json.Unmarshal(data, &r) == nil && r.Cluster != ""
}

func decodeRecord(data []byte, serverID string) (record, error) {
	rec := record{Version: command.VersionFirst, VersionFirst: command.VersionNewest, ServerID: serverID}
	if data == nil {
		return rec, nil
	}
	rec = record{}
	if err := json.Unmarshal(data, &rec); err != nil {
		return record{}, fmt.Errorf("%w: %s: %w", ErrRecord, recordKey, err)
	}
	if rec.Version > command.VersionNewest {
		return record{}, fmt.Errorf("%w (%s: version %d, this agent knows %d)", ErrLater, recordKey, rec.Version, command.VersionNewest)
	}
	if rec.Version < command.VersionFirst {
		return record{}, fmt.Errorf("%w: %s has the invalid version %d", ErrRecord, recordKey, rec.Version)
	}
	if rec.ServerID != serverID {
		return record{}, fmt.Errorf("%w: %s belongs to server %s, but %s has %s", ErrRecord, recordKey, rec.ServerID, serverIDKey, serverID)
	}
	rec.VersionFirst = min(rec.VersionFirst, command.VersionNewest)
	return rec, nil
}

// openList returns the list for which this agent still asks for promises, or nil.
func (r *record) openList() *list {
	if r.Cluster != "" {
		return nil
	}
	return r.Own
}

// founder reports whether this agent founded the cluster that it belongs to.
func (r *record) founder() bool { return r.Own != nil && r.Own.ClusterID == r.Cluster }

// published returns the cluster id that other agents may know. A founder's cluster does
// not exist until its Raft has stored the list, so until then the result is "".
func (r *record) published() string {
	if r.founder() && !r.Founded {
		return ""
	}
	return r.Cluster
}

// promisedTo reports whether the agent is promised to the list with this id.
func (r *record) promisedTo(id string) bool { return r.Promise != nil && r.Promise.ClusterID == id }

// mayStart reports whether the agent may start Raft for a completed list. It may if it
// is promised to this list. It also may if the operator made it forget that promise and
// it has not promised anything since.
func (r *record) mayStart(id string) bool {
	return r.promisedTo(id) || r.Promise == nil && slices.Contains(r.Forgotten, id)
}

// byName returns the member with this name, or nil.
func (l *list) byName(name string) *peer {
	for i := range l.Members {
		if l.Members[i].Name == name {
			return &l.Members[i]
		}
	}
	return nil
}

// without returns all members except one.
func (l *list) without(serverID string) []peer {
	return slices.DeleteFunc(slices.Clone(l.Members), func(p peer) bool { return p.ServerID == serverID })
}

func (l *list) message() *linkpb.FoundingList {
	m := &linkpb.FoundingList{ClusterId: l.ClusterID, Founder: l.Founder}
	for _, p := range l.Members {
		m.Members = append(m.Members, &linkpb.FoundingMember{Name: p.Name, ServerId: p.ServerID, Address: p.Address})
	}
	return m
}

// readList checks a list that came from a peer. It returns nil unless the list has
// exactly n different agents, the founder is one of them, and no text is too long.
func readList(m *linkpb.FoundingList, n int) *list {
	if !fits(m.GetClusterId(), nameBytesMax) || len(m.GetMembers()) != n {
		return nil
	}
	l := &list{ClusterID: m.GetClusterId(), Founder: m.GetFounder()}
	names, servers := make(map[string]bool, n), make(map[string]bool, n)
	for _, f := range m.GetMembers() {
		if !fits(f.GetName(), nameBytesMax) || !fits(f.GetServerId(), nameBytesMax) || !fits(f.GetAddress(), addressBytesMax) {
			return nil
		}
		names[f.GetName()], servers[f.GetServerId()] = true, true
		l.Members = append(l.Members, peer{Name: f.GetName(), ServerID: f.GetServerId(), Address: f.GetAddress()})
	}
	if len(names) != n || len(servers) != n || !names[l.Founder] {
		return nil
	}
	return l
}
