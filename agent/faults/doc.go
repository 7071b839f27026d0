// Package faults makes an agent that is a cluster by itself fail on command, so that applications can
// test what they do then (docs/testing.md). Only "raftlock-sidecar --test" uses it, and the commands
// arrive only on that process's standard input.
//
// The faults take locks from holders without waiting for their leases. They promise no mutual
// exclusion: that is what the application is tested for.
//
// The package starts no goroutines.
package faults
