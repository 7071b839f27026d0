package hraft

import (
	"errors"
	"math"
	"time"

	"github.com/hashicorp/raft"
)

// This file has all rules for storing the term and the vote:
//
//   - A server stores a term or a vote before it acts on it. Only a candidate with other voters writes its own in
//     the background, and then wins no earlier (early_vote.go).
//   - That vote counts as stored at once, so the candidate gives no other in its term.
//   - A term or a vote waits for a write in the background: such a vote, or a leader's entries (early_append.go).
//   - The stored candidate is always nobody, so no vote is granted twice (fault_vote_by_address.go).
//   - A failed write stops the server (failStop).
//
// Tests: those in early_vote_test.go, TestNewTermWaitsForEntries and TestElectionStorm.

// voteWriteMax is how long a write of a term or a vote may take before the disk counts as hung.
const voteWriteMax = messageTimeout / 2

// nobody is the candidate that the store names.
const nobody = "nobody"

// storeNobody replaces the stored candidate. Call it before the library starts.
func storeNobody(stable raft.StableStore) error {
	if stored, err := stable.Get([]byte(storedCandidate)); err == nil && string(stored) == nobody {
		return nil
	}
	return stable.Set([]byte(storedCandidate), []byte(nobody))
}

// stableStore wraps raft's store for the term and the vote.
type stableStore struct {
	raft.StableStore
	of *Raft
}

// Set stores nothing. The library calls it only with the candidate of a vote, which stays nobody.
func (s stableStore) Set(key, value []byte) error {
	err := s.skip(string(key))
	if err == nil {
		s.of.votes.storedBytes(string(key), value)
	}
	return err
}

func (s stableStore) SetUint64(key []byte, value uint64) error {
	err := s.setNumber(string(key), value)
	if err == nil {
		s.of.votes.storedNumber(string(key), value)
	}
	return err
}

func (s stableStore) setNumber(key string, term uint64) error {
	if key == storedVoteTerm && term == s.of.ownVote {
		return s.skip(key) // it is written with the term
	}
	s.of.unwritten.wait(math.MaxUint64)
	if key == StoredTerm {
		return s.storeTerm(term)
	}
	return s.write(key, term)
}

// storeTerm stores the term that the library is about to adopt.
func (s stableStore) storeTerm(term uint64) error {
	r, now := s.of, s.of.running.Load()
	switch {
	case now == nil:
	case term == now.CurrentTerm(): // a candidate has heard from the leader of its term
		return s.skip(StoredTerm)
	case now.State() == raft.Candidate && r.hasOtherVoters(now):
		// If a write fails, failStop ends the goroutine and stops the server.
		if r.inBackground(nil, func() { _ = errors.Join(s.write(StoredTerm, term), s.write(storedVoteTerm, term)) }) {
			r.ownVote = term
			return nil
		}
	}
	return s.write(StoredTerm, term)
}

// write stores a term, or the term of a vote.
func (s stableStore) write(key string, term uint64) error {
	begin := time.Now()
	s.of.votingUntil.Store(new(begin.Add(voteWriteMax)))
	err := s.of.writes.write("set "+key, func() error { return s.StableStore.SetUint64([]byte(key), term) })
	until := time.Now()
	if key == storedVoteTerm {
		until = until.Add(min(until.Sub(begin), s.of.cfg.HeartbeatTimeout))
	}
	s.of.votingUntil.Store(&until)
	return err
}

// skip stands for a write that is not needed. Like a real one, it stops the server after a failed write.
func (s stableStore) skip(key string) error {
	return s.of.writes.write("set "+key, func() error { return nil })
}

// GetUint64 reads a number from the stable store. It includes a vote that is still being written.
func (s stableStore) GetUint64(key []byte) (uint64, error) {
	value, err := s.StableStore.GetUint64(key)
	if string(key) == storedVoteTerm && s.of.ownVote > value {
		return s.of.ownVote, nil
	}
	return value, err
}

// Voting reports whether this server is storing a term or a vote. It stays true for a moment after a vote,
// in which the winner can make itself known: as long as the write took, up to HeartbeatTimeout.
func (r *Raft) Voting() bool {
	until := r.votingUntil.Load()
	return until != nil && time.Now().Before(*until)
}
