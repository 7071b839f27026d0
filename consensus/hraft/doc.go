// Package hraft runs a server of the Raft library, hashicorp/raft v1, and repairs what
// the library does wrong. It knows nothing of locks, and little of the rules of package
// consensus, which is its only user apart from tests. (The agent makes the transport and
// the stores here, and hands them to consensus.)
//
// Adapters fit the library to its surroundings: its configuration (config.go), its files
// (stores.go), its connections (transport.go) and its log output (log*.go). wrap_*.go and
// stable_store.go have the transport and the stores as the library gets them, with the repairs inside.
// journal*.go makes it cheap to store new entries, and appends*.go to send them. compaction.go,
// space.go and shrink.go limit the space that the stores take. early_append.go, early_vote.go and
// busy_follower.go let the protocol go on while a disk writes.
//
// Each fault_*.go is one repair. It says what the library does wrong and when, and how the repair
// works. consensus/README.md lists them all, with their upstream issues and the tests that show
// each fault on the library alone.
//
// Goroutines: the transport has receivers of appends, and one for each append in a pipeline and each spare
// connection. One writes a leader's entries or a candidate's vote, one moves entries from the journal into
// raft.db, and one takes snapshots and cuts the log.
package hraft
