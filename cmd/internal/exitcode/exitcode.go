// Package exitcode names the exit statuses that the CLI's commands share. Most are those of
// sysexits.h. Scripts rely on them, so they never change.
package exitcode

import "github.com/raftlock/raftlock/api/reasons"

// raftlock run also exits with its command's own status.
const (
	Usage       = reasons.ExitUsage
	Input       = 65                      // a given file cannot be used
	NoAgent     = 69                      // no agent on the socket
	Output      = 74                      // the output could not be written
	NotAcquired = reasons.ExitNotAcquired // the command was not started
	Lost        = reasons.ExitLost        // the command was stopped because the lock was lost
	Denied      = reasons.ExitDenied      // this user may not open the socket or use the agent
	NotRunnable = 126
	NotFound    = 127
	Signal      = 128 // plus the number of the signal that ended the command or the wait
)
