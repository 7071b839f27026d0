// Package contract checks the contract of docs/work.md in every client. One set of scenarios drives a
// worker: a small program that runs managed work with one client. Each scenario has its own agent and
// its own worker, and the test's process waits for the same lock. The package has only tests.
//
// # Starting a worker
//
//	WORKER... KIND LOCK TTL_MS GRACE_MS AT_MOST_MS
//
// RAFTLOCK_SOCKET names the agent, which may be absent. The worker makes one client with that TTL and
// grace, and calls the managed work of that KIND once, for LOCK, with that maximum time. A time of 0
// means that the option is not given. The worker sets up no logging and writes nothing to stderr, so
// stderr has what the client logs by default. It reads commands until stdin ends or it is killed.
//
// # Events: lines on stdout, flushed at once
//
//	start TOKEN    the work has begun
//	told           the work was told to stop; once for each call of the work
//	end            the work is about to return or to fail
//	done COMMAND   the call of stop, resign, release, take, close or extend has returned
//	timeout resign resign has reported a timeout instead
//	handle STATE   the answer to "work check": valid or invalid
//	error TEXT     that call has failed instead
//	ended TEXT     the call of the managed work has ended. TEXT is its error, or anything if it has none
//
// # Commands: lines on stdin
//
// The work does not return when it is told, only on command. So it is the test that decides what
// happens in which order. These commands go into a queue, and the work itself carries them out, in its
// own thread or task and with its own context. If no work runs, they wait for the next:
//
//	work return     return without an error, whether told or not
//	work fail       fail with an error whose text is "broken step"
//	work extend MS  extend the maximum time; then "done extend"
//	work check      print whether the work's handle is valid; no "done"
//	work resign     resign; then "done resign"
//	work close      close the client; then "done close"
//
// Each of these runs in a new thread or task, outside the work, and is followed by its "done":
//
//	stop      stop the call as its caller would: context, stop(), cancel, signal, interrupt. Do not wait
//	resign    resign
//	release   release the handle that the last work was given
//	take NAME take this lock too, and never release it
//	close     close the client
//
// A KIND that is not managed takes the lock in a thread or task of its own, does the same work, and releases
// the lock. That work is told when its handle becomes invalid. Its scenarios are named handle/, and check close.
//
// # Warnings
//
// A warning is a line on stderr with the lock's name and its key phrase. The rest of the line is free,
// but must not contain another phrase, except that "lost" may come with "revoked" or "maximum time".
// Each comes once for each cause:
//
//	did not return within the grace   the grace of resign or close has ended, and the work keeps its lock
//	was not released within the grace   close frees the lock of a handle
//	revoked                           at the revocation, and not only at the loss that may follow
//	maximum time                      when it ends
//	lost                              when the lock is lost; not after a release or a close in time
//	has not returned                  10 s after the work was told, for whatever reason
//	still waiting                     the call has had no agent or no quorum for 5 s; once in an outage
//	left the election                 an error of the work or a refusal (DENIED, INVALID) ends the loop; not stop or close
//	returns at once                   in three terms in a row, work that was not told has returned within 100 ms; once for a loop
//
// # Waits
//
// A second set of scenarios checks "Waits and outages" in docs/clients.md. It drives a waiter, which makes
// all of a client's kinds of lock calls at once:
//
//	WAITER... TTL_MS
//
// The line "CALL LIMIT_MS" on stdin starts that call in a new thread or task, for the lock named CALL. A limit
// of 0 means none. Each CALL has its own client, and uses it again the next time. Under the lock, the waiter
// prints "start CALL", and waits until it has read the line "return". It then releases the lock, or leaves the
// election. At the end it prints "ended CALL OUTCOME", with "ok", "timeout", "session ended", "lost" or any other error.
//
// The direct calls (see the type calls) have priority 3 and the metadata command=CALL. Before such a call ends
// with a timeout, the waiter prints "timeout CALL queued MESSAGE", or the same with "unanswered". Before any call
// ends with the client's error, it prints "checks CALL", and which of busy, unavailable, lost and drained that error is.
//
// A call named CALL-in-OUTER first takes the lock outer/CALL-in-OUTER, and holds it while it waits. OUTER is "lock"
// for a lock of the same session, and "other" for one of a second client. The outcome is that of the inner call.
//
// A call whose name has "periodic" is a try, with the TTL as its minimum time.
//
// A call named CALL-loop is the usual loop of an election or an adapter. It takes its lock, prints "start", and works
// until the lock is lost. It then takes the lock again with the same object, and its outcome is "ok" once it has it.
// It releases the lost lock only if the interface demands that.
//
// # Endings
//
// The table in endings_test.go ends a worker's hold in every way. Each cell compares what the program was told
// with the agent's log, audit log and metrics, and with the history. Most rows need RAFTLOCK_ENDINGS=all, and -v
// prints the cells.
//
// # Comparing with the previous release
//
//	RAFTLOCK_COMPARE=1 go test -count=1 -run 'Test(Go|Python|Run)Waits' ./tests/contract
//
// runs the waits with that release's programs and its Go and Python clients. An outcome that differs from today's
// fails, unless the client's table has it with a reason. With -v, the test lists those differences too.
//
// # Adding a client
//
// A test file says how to start the worker, and which kinds of managed work it has. The type kind has the
// properties that decide which scenarios apply. Workers and waiters are in testdata, and a second test
// gives the waiter to checkWaits.
//
//	func TestNode(t *testing.T) {
//		needs.Long(t)
//		check(t, program{args: []string{"node", "testdata/worker.mjs"}},
//			kind{name: "lead", loop: true, lacks: []string{"resign"}},
//			kind{name: "withLock", lacks: []string{"stop", "resign"}})
//	}
//
// To run one scenario: go test ./tests/contract -run 'TestNode/lead/close$'
package contract
