// Package hraft runs a server of the Raft library, hashicorp/raft v1, and repairs what
// the library does wrong. It knows nothing of locks, and little of the rules of package
// consensus, which is its only user apart from tests. (The agent makes the transport and
// the stores here, and hands them to consensus.)
//
// Adapters fit the library to its surroundings: its configuration (config.go), its files
// (stores.go), its connections (transport.go) and its log output (log*.go). wrap_*.go
// have the transport and the stores as the library gets them, with the repairs inside.
// journal*.go makes it cheap to store new entries, and appends*.go to send them.
//
// Each fault_*.go is one repair. It says what the library does wrong and when, the
// upstream issue if there is one, and how the repair works. Several have a test with
// a half called "library alone". If that half fails after an update, the library has been
// fixed, and the repair can be removed.
//
// Some faults are repaired in package consensus, because the repair is one of its rules
// and uses nearly all that a consensus.Node knows:
//
//   - A leader whose disk hangs stays the leader for ever (hashicorp/raft#503): see
//     consensus/giveup.go.
//   - raft.VerifyLeader proves too little: see consensus/confirm.go.
//   - raft trusts disks that were restored from a backup: see consensus/memory.go.
package hraft
