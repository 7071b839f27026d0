// Package benchmark measures what locks cost through the local agent. For a while, many
// workers take and release locks. Either each worker has its own lock, or all of them use
// the same one. With it, the operator of a cluster can see how fast the cluster is, and
// what a change did to it, without writing a program.
//
// When Run returns, with or without an error, no lock is held or waited for any more, as
// far as the agent could be told. Latencies are accurate to 1%, and the largest one is
// exact. The load is not the highest possible: a worker sends its next request only after
// the answer to the last one.
//
// Run has a goroutine for each worker and one for the progress, and waits for all of
// them.
package benchmark
