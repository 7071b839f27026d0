// Package output writes a service's lines to its standard output and standard error,
// and never makes the service wait. Both may be a pipe that nobody reads. A write to
// such a pipe blocks until the reader reads again, and a lock service that waits for
// its log misses votes and heartbeats.
//
// It promises:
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
// It does not promise that a line was written when Write returns. If the process
// crashes, the last lines may be missing. The Go runtime prints the crash itself
// straight to standard error. If standard error is blocked at that time, the text of
// the crash is lost. This is on purpose: otherwise the process would never end.
package output
