package hraft

import (
	"errors"
	"math"
	"time"

	"github.com/hashicorp/raft"
)

// A candidate writes its new term and its own vote while the voters write theirs. The library asks for
// votes only after those writes have returned. So on a candidate they return at once, and a goroutine
// makes them. That halves an election on slow disks. It also keeps the votes from splitting, because the
// others learn of the candidate before they become candidates too.
//
// The library then counts the candidate's vote before the disk has it. Two rules make that safe:
//
//   - The voters' answers are held back until the writes are done, so the candidate cannot win earlier.
//     The only voter needs no answer, and writes first.
//   - A later term, vote or entry waits for them, so the server promises nothing meanwhile.
//
// If the candidate crashes during the writes, it forgets only a vote that was never counted.
//
// Tests: those in early_vote_test.go.

// voteWriteMax is how long a write of a term or a vote may take before the disk counts as hung.
const voteWriteMax = messageTimeout / 2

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

// answeredVote holds back a voter's answer until the candidate's own vote is on its disk. It returns
// the error if a write has failed.
func (r *Raft) answeredVote() error {
	r.unwritten.wait(math.MaxUint64)
	return r.Failed()
}

// StoresOwnVote reports whether this server is still writing its vote for itself.
func (r *Raft) StoresOwnVote() bool { return r.unwritten.isVote() }

// Voting reports whether this server is storing a term or a vote. It stays true for a moment after a vote,
// in which the winner can make itself known: as long as the write took, up to HeartbeatTimeout.
func (r *Raft) Voting() bool {
	until := r.votingUntil.Load()
	return until != nil && time.Now().Before(*until)
}
