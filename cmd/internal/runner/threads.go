//go:build linux && !portable

package runner

import (
	"runtime"
	"sync"
)

// spareThreads is how many threads a process keeps for its goroutines. With one CPU, one runs them and
// one polls the sockets. The others take over while goroutines are in system calls.
const spareThreads = 4

// reserveThreads starts the threads that this process will need later. Go crashes if it cannot start a
// thread, and the job may use up the limit on processes (ulimit -u, or systemd's TasksMax=). Go keeps an
// idle thread for ever.
func reserveThreads() {
	var locked, all sync.WaitGroup
	locked.Add(spareThreads)
	for range spareThreads {
		all.Go(func() {
			runtime.LockOSThread()
			defer runtime.UnlockOSThread()
			locked.Done()
			locked.Wait()
		})
	}
	all.Wait()
}
