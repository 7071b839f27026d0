// Package telemetry sets up an agent's observability: metrics, traces, and the ids
// that connect the log with the traces. Each part of the agent that measures something
// is given [Instruments]. There is no global instance.
//
// # Guarantees
//
// Without configuration, an agent connects to nothing: /metrics is served from memory,
// and traces and metrics are sent only if an OTEL_* variable asks for it (see [Setup]).
// Labels have few values; names of locks, sessions and owners are never labels. Every
// method of Instruments is safe on a nil receiver, safe from any goroutine, does not
// allocate for heartbeats and requests, and never blocks, so it may be called with a
// mutex held. [Telemetry.Shutdown] ends within its timeout, even if a collector does not
// answer.
//
// Delivery is best effort: spans are dropped when their queue is full, and data that a
// collector missed while down is not resent.
//
// # Goroutines
//
// The OpenTelemetry SDK runs one goroutine to send spans and one to send metrics, each
// only if enabled. Shutdown ends them.
package telemetry
