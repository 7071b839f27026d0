package hraft

import "bytes"

// The fault (no upstream issue): a server votes for two candidates in one term. Then two
// leaders of that term can exist, and replicas keep different entries without noticing.
//
// When: the library stores its vote by the candidate's address, not its id, and grants a repeated
// request from that address without checking the log. After restarts, as with pods, that address
// may belong to a different server.
//
// The repair: Get appends a suffix to the stored address, so that it matches no candidate and no
// vote is granted twice. This costs nothing: a candidate asks each server only once per term.
//
// Test: TestVoteForAnotherServerAtTheAddress.

// Get reads a value from the stable store.
func (s stableStore) Get(key []byte) ([]byte, error) {
	value, err := s.StableStore.Get(key)
	if err == nil && value != nil && string(key) == storedCandidate {
		value = append(bytes.Clone(value), " voted for already"...)
	}
	return value, err
}
