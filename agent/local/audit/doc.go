// Package audit writes the audit log: one JSON line for each lock that an application on this host
// acquired, released or lost, for each refused request, and for each force-release. docs/audit.md
// describes the lines.
//
// It promises:
//
//   - [Log.Record] never waits for the file. Events wait in a bounded queue, and one
//     goroutine writes them. A disk that hangs, a full disk, a full pipe or a deleted file
//     delays nobody.
//   - No line is dropped silently. If the queue is full, events are left out, and a
//     line at that place of the log says how many.
//   - A line is whole, and says only what happened. Names that users choose are text in it,
//     whatever characters they have.
//   - One user cannot fill the log with refusals: see refusalsMax. The log leaves some room
//     on its disk, because a voter whose disk is full has to stop.
//
// It does not promise that a line is on the disk when Record returns. If the agent is
// killed or the host fails, the last lines are missing.
//
// Goroutines: Open starts one. Close waits for it, but only for a limited time, because a
// write to a disk that hangs never returns.
package audit
