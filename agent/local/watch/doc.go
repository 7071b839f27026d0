// Package watch streams lock changes to programs: each change once, in order.
//
// Every replica keeps the latest changes in memory. A position identifies a change by its place in
// the Raft log, so it is valid on every replica, and a watcher can resume under the next leader.
//
// An agent's own replica may be missing or behind, so its [Hub] long-polls the leader while anybody
// on the host is watching, and buffers the changes. Each watcher reads that buffer at its own
// speed. A watcher that falls behind the buffer is told so, and must list the current holds again.
//
// A change wakes only the watchers that have a prefix of its lock. The long poll names the host's
// prefixes, so the leader sends no changes of other locks, but only its position now and then. A leader
// may ignore the prefixes. Watchers that resume from before they joined share the pages that the hub fetches for them.
//
// A replica also keeps the time of each change, and can be read backwards, for "raftlock history".
//
// Goroutines: a Hub has one while anybody watches, and until its last poll is answered. Another runs while watchers
// wait for such pages. Close ends both, and waits for them.
package watch
