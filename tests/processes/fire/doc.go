// Package fire checks histories of real processes. A history says which client asked for
// which lock and when, what it was answered, and what each holder believed meanwhile.
// Package tests/processes runs the processes and the faults, and writes the history, in
// true time. The checks are in a package of their own because a test with faults finds
// only what its checks can see.
//
// # What you can rely on
//
//   - The checks are pure functions: they get a history and return violations. Tests give
//     each check a wrong history, which it must find, and all checks a correct but
//     difficult one, in which they must find nothing.
//   - True time is the clock that all processes of a host share (CLOCK_BOOTTIME). If one
//     thing began after another had ended, it came later. Nothing else is concluded from
//     times.
//   - The log of a killed client can be used as far as it was written. A request that it
//     had sent may have taken effect, at any later time, or never.
//
// # The checks
//
//   - Order: tokens are unique, and rise in true time over all locks.
//   - Exclusion: the holder deadline of a holder has passed before the next grant of its lock.
//   - Loss: after the next grant, the former holder's handle says "lost" at every look.
//   - Ends: what a dead client held is free again within a time limit.
//   - Linear: the reads, grants, refusals and releases of each lock can be put into an
//     order that a single lock could have produced (porcupine).
//
// # What you cannot rely on
//
// That anything happened: a history without events has no violations. The test that runs
// the faults must check the counts.
package fire
