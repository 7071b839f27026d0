// Package storage starts real agents on storage that fails. It lists what a start does in the data directory, and
// then lets strace fail each of these system calls in a start of its own. The agent must name the error, must not
// advise giving up the directory, and must find all its data once the fault has passed.
//
// Three things are out of strace's reach. It cannot fail a read of mapped memory, or pick a file with a random name
// except for its fsync. And it counts calls for each thread, so a fault may hit a later call than intended, or none.
// With -v, the test says how many have hit.
package storage
