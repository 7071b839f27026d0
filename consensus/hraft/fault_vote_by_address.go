package hraft

// The fault (no upstream issue): a server votes for two candidates in one term. Then two
// leaders of that term can exist, and replicas keep different entries without noticing.
//
// When: the library stores its vote by the candidate's address, not its id, and grants a repeated
// request from that address without checking the log. After restarts, as with pods, that address
// may belong to a different server.
//
// The repair: the store always names a candidate that matches no address, so no vote is granted twice.
// The term of the last vote is then all that has to be written, which saves a transaction. Every release
// reads such a store in the same way. A request that the transport sends twice gets its answer from
// the receiver (repeated_vote.go). The code is with the store's other rules, in stable_store.go.
//
// Test: TestVoteForAnotherServerAtTheAddress.
