package hraft

import "bytes"

// The fault (no upstream issue): a server votes for two candidates in one term. Then two
// leaders of that term can exist, and replicas keep different entries without noticing.
//
// When: the library keeps the address of the candidate for which it voted, and not its id.
// If the same address asks again in that term, it gets the vote again, whatever its log is.
// But hosts can get each other's addresses when they restart, as pods do. So the second
// candidate may be another server.
//
// The repair: when the library reads its last vote, it gets an address that no candidate has. So it
// gives no vote twice. Nothing is lost by that: a candidate asks each server only once in a term.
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
