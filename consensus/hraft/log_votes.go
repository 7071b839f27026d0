package hraft

import (
	"bytes"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/raftlock/raftlock/internal/telemetry/key"
)

// The keys under which raft keeps these values in its stable store.
const (
	StoredTerm      = "CurrentTerm"
	storedVoteTerm  = "LastVoteTerm"
	storedCandidate = "LastVoteCand"
)

// votesLog logs terms, votes and membership changes as raft writes them to its stores. None can be
// missed there, because raft hands each to its stores before it acts on it. The library's own log lines report
// only some votes, and not which candidate was chosen.
type votesLog struct {
	log       *slog.Logger
	of        *Raft
	elections atomic.Uint64 // the number of elections in which this server was a candidate

	mu       sync.Mutex // guards the rest
	term     uint64
	voteTerm uint64
	role     string
	members  []byte // the last configuration that was logged
}

// The roles of a member.
const (
	roleVoter   = "voter"
	roleStandby = "standby"
	// roleForwarder is the role of a server that was removed from the configuration. It
	// forwards the requests that it gets.
	roleForwarder = "forwarder"
)

// storedNumber is called with each number that raft has written to its stable store.
func (w *votesLog) storedNumber(k string, value uint64) {
	switch k {
	case StoredTerm:
		w.mu.Lock()
		changed := value != w.term
		w.term = value
		w.mu.Unlock()
		if changed {
			w.log.Info("Raft term changed", key.Term, value)
		}
	case storedVoteTerm: // raft writes the candidate next
		w.mu.Lock()
		w.voteTerm = value
		w.mu.Unlock()
	}
}

// storedBytes is called with each byte string that raft has written to its stable store.
// If it is a vote for this server itself, this server has become a candidate in an
// election.
func (w *votesLog) storedBytes(k string, value []byte) {
	if k != storedCandidate {
		return
	}
	w.mu.Lock()
	term := w.voteTerm
	w.mu.Unlock()
	if cfg := w.of.cfg; bytes.Equal(value, cfg.Transport.EncodePeer(cfg.ServerID, cfg.Transport.LocalAddr())) {
		w.elections.Add(1)
		w.log.Info("started an election", key.Term, term)
		return
	}
	line := w.log.With(key.Term, term, key.Address, string(value))
	if id := w.memberAt(value); id != "" { // a server without a configuration knows only the address
		line = line.With(key.Candidate, id)
	}
	line.Info("voted in an election")
}

// memberAt returns the member at an address. It is empty if no member is known to be
// there.
func (w *votesLog) memberAt(address []byte) raft.ServerID {
	r := w.of.running.Load()
	if r == nil {
		return ""
	}
	f := r.GetConfiguration() // this only reads memory, so it is safe on raft's own goroutines
	if f.Error() != nil {
		return ""
	}
	for _, s := range f.Configuration().Servers {
		if string(s.Address) == string(address) {
			return s.ID
		}
	}
	return ""
}

// storedEntries logs membership changes among newly written entries. In Raft they take effect when
// written, even before they commit. If one is rolled back, another configuration entry follows.
func (w *votesLog) storedEntries(logs []*raft.Log) {
	for _, l := range logs {
		if l.Type == raft.LogConfiguration {
			w.storedMembers(l)
		}
	}
}

func (w *votesLog) storedMembers(l *raft.Log) {
	w.mu.Lock()
	same := bytes.Equal(l.Data, w.members) // the leader rewrites the configuration as a no-op entry
	w.members = bytes.Clone(l.Data)
	w.mu.Unlock()
	if same {
		return
	}
	var voters, standbys []string
	role := roleForwarder
	for _, s := range raft.DecodeConfiguration(l.Data).Servers {
		is := roleStandby
		if s.Suffrage == raft.Voter {
			is = roleVoter
			voters = append(voters, string(s.ID))
		} else {
			standbys = append(standbys, string(s.ID))
		}
		if s.ID == w.of.cfg.ServerID {
			role = is
		}
	}
	w.log.Info("Raft members changed", key.Term, l.Term, key.Index, l.Index, "voters", voters, "standbys", standbys)
	w.mu.Lock()
	changed := role != w.role
	w.role = role
	w.mu.Unlock()
	if changed {
		w.log.Info("role changed", key.Role, role, key.Index, l.Index)
	}
}
