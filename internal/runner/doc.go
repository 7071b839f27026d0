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
// The job stays in the caller's process group, so terminals, pipelines and job control need
// no code here. The lock is held from outside that group, so it is renewed while the job is
// suspended, and a SIGKILL to the group leaves the warden to clean up. The warden also leaves the
// login session, because a parent in the same session would change whether the kernel takes the
// caller's group for orphaned.
//
// The runner passes on signals that were sent to it alone (see relay and Witness). The warden
// and the runner are subreapers, and find the job's processes in /proc (see family).
//
// # What it promises
//
// The command starts only after the lock was granted and the runner has joined the warden's
// session. If the lock is not renewed, the whole job gets a SIGTERM and, after the stop timeout,
// a SIGKILL. Both come before the holder's deadline. The lock is released when the job is gone.
// Only daemons live on, and only if the command has ended by itself.
//
// If the runner dies, the warden kills the job and then releases the lock. If the warden dies, the
// kernel kills the command's own process (PDEATHSIG), and the runner inherits and kills the rest.
// The session ends only when the runner has exited too. If the warden is paused or delayed, a
// timer that both share makes the runner kill the warden and the job before the deadline.
//
// # What it does not promise
//
// In the following cases only the token protects the resource. The command has the token in its
// environment, and the resource should refuse lower ones.
//
//   - The host is frozen with all of its processes. If it resumes after the deadline, the job runs
//     until the warden or the runner is scheduled.
//   - The warden is dead or paused, and so is the runner.
//   - A process of the job belongs to another user, and cannot be killed. The lock is kept for as
//     long as it can be renewed.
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
// In the runner, one goroutine relays signals, one reads the witness, one the timer, and one joins
// the session. Run waits for all of them.
//
// In the warden, the main goroutine makes all decisions and reaps the children. Its thread is the
// parent that the kernel watches (PDEATHSIG). Of the others:
//
//   - one reads the runner's orders, and one passes the warden's own signals to the runner; both
//     end with the process
//   - during the wait for the lock, one acquires it and two report what it waits for
//   - one finds out why the lock is not renewed
//   - the Log writes to standard error, which may block
//
// The witness has one, which ends with its process. Process.While has one, which waits for the
// watched process to exit.
package runner
