// Package benchmark measures lock throughput and latency through the local agent; it implements
// "raftlock bench". Workers acquire and release locks in a loop, either one lock per worker or a
// single contended lock.
//
// When Run returns, all locks are released and all waits cancelled, if the agent was reachable.
// Latencies are accurate to 1%, and the maximum is exact. The load is closed-loop: a worker sends its
// next request only after the previous response.
//
// Run has a goroutine for each worker and one for the progress, and waits for all of
// them.
package benchmark
