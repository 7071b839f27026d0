// Package session manages the sessions of the applications on this host: what each one holds and
// waits for, and until when it may rely on its locks (the holder deadline).
//
// A [Host] has every session that is attached to this agent. Applications talk to it over session
// streams ([Host.Serve]), and the cluster over the link to the leader ([Host.LinkUp],
// [Host.Receive]). It guarantees:
//
//   - A hold never survives its holder deadline. Before extending the deadline, the Host compares
//     the old deadline with the clock, and if that has passed, every hold reported to the
//     application is lost (design section 5).
//   - A request is kept until it is answered. Cancels, releases of lost holds and removals of dead
//     processes are retried until they are applied.
//   - On every new link, the Host reconciles each session with the cluster. Where they differ, the
//     cluster's state wins.
//
// A lock may already be lost when the application reads the grant, so the application checks the
// deadline at each use and passes on the fencing token. The package knows neither Raft nor the
// network, and never compares its clock with another host's.
//
// Where to look:
//
//   - serve.go reads a stream. attach.go opens and resumes sessions, and join.go adds processes.
//   - acquire.go follows an acquire from request to grant, and release.go a release. requests.go
//     sends requests to the leader, with the acknowledgements of acks.go. Under load, acquires wait in backlog.go.
//   - deadline.go decides the holder deadline and finds lost holds. heartbeats.go renews leases.
//   - exit.go handles the death of a process.
//   - drain.go has the phases of a drain, and spare.go decides who still gets locks, by those of older.go.
//   - host.go has the session table, link events and the tick. reconcile.go runs after a reconnect,
//     at the pace of waves.go. attachment.go has a session's phase, and resync.go what it still has to settle.
//   - All of these report each event once, to observer.go. Metrics, spans, audit events and log lines follow
//     from that, with the help of metrics.go, trace.go, audit.go and ending.go.
//
// A wait has no timeout here: the application cancels it. For a request without a session,
// agent/local/service decides the timeout.
//
// Goroutines: Serve starts a writer for its stream and waits for it. The Host starts an exit
// watcher for each process, and a goroutine for each quota recount (policy.go); Close waits for
// these. One mutex guards all state, and is never held while blocking. Package uplink gives the
// lock order.
package session
