// Package output writes a service's standard output and standard error without blocking. Either may
// be a pipe that nobody reads, and a lock service that blocks on its log misses votes and
// heartbeats.
//
// Guarantees:
//
//   - Writing a line never blocks and never fails. Lines wait in a queue in
//     memory, and one goroutine writes them.
//   - If the queue is full, further lines are dropped and counted. The count is
//     logged as soon as the output recovers. Warnings and errors have room of
//     their own in the queue, so that a flood of other lines does not push them out.
//   - No error of the file ends the process or loses a line that is queued: a pipe
//     without a reader, a closed terminal, a full disk. The write is tried again.
//   - Close has a timeout.
//
// Writes are asynchronous, so a crash may lose the last lines. The Go runtime prints a crash
// directly to standard error. If standard error is blocked then, the crash report is deliberately
// discarded, because the process could not exit otherwise.
package output
