package runner

import (
	"os"
	"os/signal"
	"syscall"
)

// FlushSignals returns when the signals that this process has got so far are in their channels. A process
// that is continued gets the signals and the input from the time of its suspension together, in any order.
//
// It misses a signal whose thread loses the CPU just before Go's handler runs. That signal counts as a later
// one. syscall.AllThreadsSyscall would wait for the thread, but hangs if the user's signal queue is full.
func FlushSignals() {
	// Stop waits until package signal has delivered what the handlers gave it. Go ignores SIGALRM anyway.
	unused := make(chan os.Signal, 1)
	signal.Notify(unused, syscall.SIGALRM)
	signal.Stop(unused)
}
