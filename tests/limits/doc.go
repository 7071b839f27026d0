// Package limits takes real agents to the limits in docs/limits.md, through the Go client. All the while, a small
// neighbour on the same agent keeps one lock, and takes and releases another.
//
// "make release-check STEPS=limits" runs the tests at their full size, which needs 12 GiB of memory and two idle cores. Otherwise the
// large ones run at a hundredth of it. The other clients' tests of size are in tests/leaks, which has a worker for each.
package limits
