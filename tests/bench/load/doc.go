// Package load makes the load of a measurement, in the same way for everything that
// tests/bench/speed compares.
//
// A driver is a process that has the applications of a measurement. It calls Serve, which
// reads requests from stdin and writes one answer for each, in JSON. What is compared differs
// only in its Application: a few lines that take and release a lock with the client library,
// as its users write them.
//
// A Trial measures what a feature costs at one size. Features has the trials that RaftLock and etcd share, and
// these differ only in their Subject. Each runs in a process of its own, and they take turns.
// Trial.Close waits for the goroutines of its crowds.
//
// The workers are goroutines of one request. Serve waits for them before it answers.
package load
