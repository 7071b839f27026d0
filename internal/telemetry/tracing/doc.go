// Package tracing defines what all of RaftLock's spans share: names, attribute keys,
// outcomes, and the encoding of a trace context on a connection.
//
// The spans of one acquire, across processes:
//
//	raftlock.acquire      SDK: from the call of Lock to its return
//	└ serve               the application's agent: from arrival to the final answer
//	  ├ forward           until the leader has answered, repetitions included
//	  │ └ commit          the leader: from the arrival of the request to its outcome
//	  │   ├ queue         until the command's round begins
//	  │   ├ append        writing to the leader's own disk
//	  │   ├ replicate     until a majority has it
//	  │   └ apply         the state machine, for the whole round
//	  └ wait              in the lock's queue; links to the holder's trace
//
// No spans are built for an unsampled request. Incoming trace contexts are validated, and
// invalid ones are ignored.
//
// This package does not decide which requests are recorded. The application's sampling
// decides. If the application does not trace, the agent's own sampling decides
// (OTEL_TRACES_SAMPLER).
//
// The package uses the API of OpenTelemetry, not its SDK. It starts no goroutine.
package tracing
