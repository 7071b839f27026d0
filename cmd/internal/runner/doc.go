// Package runner runs a command while it holds a lock. It is what "raftlock run" does. It
// also has the background holder of "raftlock hold".
//
// # Processes
//
//	runner           the process that the caller started; in the caller's process group
//	├─ witness       in that group too; reports the signals that the whole group gets
//	└─ warden        holds the lock; leaves the group and its login session when the job starts
//	   └─ command    in the caller's group; with its descendants, it is the job
//
// The job stays in the caller's process group, so terminals, pipelines and job control need no code
// here. The warden holds the lock from outside that group, so it keeps renewing while the job is
// suspended, and survives a SIGKILL to the group to clean up. It also leaves the login session: a
// parent in another group of the same session would keep the kernel from treating the caller's
// group as orphaned.
//
// The runner passes on signals that were sent to it alone (see relay and witness). The warden
// and the runner are subreapers, and find the job's processes through their parents (see search).
// The runner also reaps orphans, so it can be a container's PID 1.
//
// # Guarantees
//
// The command starts only after the lock was granted, and the runner has joined the warden's session
// and reported the signals that it has got.
// If the lock is not renewed, the whole job gets a SIGTERM and, after the stop timeout, a
// SIGKILL. Both signals come before the holder deadline. The lock is released when the job is gone.
// One stop sends a process one SIGTERM; with SingleChild, the command first and the others when it has ended.
// The warden holds the job's pipes open while it sends signals that end the job, if there is time (see holdPipes).
// What a successful command leaves running is waited for, and the run fails if that is stopped (see leftovers.go).
// Processes that left the login session keep running, but only if the command exited on its own.
// Unless they have closed the job's output, as daemons do, they are waited for, and then named.
//
// If the runner dies, the warden kills the job and then releases the lock. If the warden dies, the
// kernel kills the command's own process (PDEATHSIG), and the runner inherits and kills the rest.
// The session ends only when the runner has exited too. If the warden is paused or delayed, a
// shared watchdog timer makes the runner kill the warden and the job before the deadline.
//
// # Limits
//
// In the following cases only the token protects the resource. The command has the token in its
// environment, and the resource should refuse lower ones.
//
//   - The host is frozen with all of its processes. If it resumes after the deadline, the job runs
//     until the warden or the runner is scheduled.
//   - The warden is dead or paused, and so is the runner.
//   - A process of the job belongs to another user, and cannot be killed. The lock is kept for as
//     long as it can be renewed.
//   - The warden gets too little CPU time, or has to scan a crowded /proc (see search).
//   - hidepid hides a process other than the command, and the kernel lacks CONFIG_PROC_CHILDREN.
//
// After "exec raftlock run", the script's background processes are children of the runner. A daemon
// that one of them starts later is killed with the job if the warden is killed or paused.
//
// A signal to the whole group just after the command's exit can count as one for the command, if that had a
// handler for it. The run then keeps the command's status, although the signal has ended the leftovers.
//
// A signal to just the runner and the witness, as from killall with the program's full path, looks like
// one to the whole group, so the command does not get it.
//
// # macOS
//
// macOS has no subreapers and no PDEATHSIG. There, and on Linux with the build tag portable, Run is
// one process, and the job is the command's own process group (run_portable.go). It is stopped before
// the holder deadline, but survives if that process is killed or paused. The command can read from the
// terminal, but Ctrl-Z does not suspend it.
//
// # The background holder
//
// "raftlock hold" has no command to run. It takes a lock without a session, and starts a
// [BackgroundHolder] process, which renews the lock while another process lives. A session would end
// if the background holder were killed, and free the lock while the work continues. Without a session,
// the lock lasts until its TTL expires. Nothing stops the work when the lock is lost.
//
// # Goroutines
//
// The runner has goroutines to relay signals, read the witness's reports, reap orphans and wait for
// the watchdog timer, and one for each attempt to join the session. Run waits for all of them. The
// runner and the warden start all their threads before the job does (see reserveThreads).
//
// In the warden, the main goroutine makes all decisions and reaps the children. PDEATHSIG is tied
// to its thread. Of the other goroutines:
//
//   - one reads the runner's orders, and one passes the warden's own signals to the runner; both
//     end with the process
//   - one asks the runner to join the session, and ends with that session
//   - during the wait for the lock, one acquires it, two report what it waits for, and one
//     postpones systemd's watchdog
//   - one asks the runner for its signals, before and after the wait for leftovers
//   - one finds out why the lock is not renewed
//   - during a stop, one opens the job's pipes, and one closes them
//   - the Log writes to standard error, which may block
//
// On macOS, one goroutine waits for signals while the lock is acquired.
//
// The witness runs no Go runtime (see forkWitness). Process.While starts one goroutine, which waits for
// the watched process to exit.
package runner
