// Package telemetry sets up an agent's observability: metrics, traces, and the ids
// that connect the log with the traces. Each part of the agent that measures something
// is given [Instruments]. There is no global instance.
//
// # Promises
//
// Without configuration, an agent connects to nothing: /metrics is served from memory,
// and traces and metrics are sent only if an OTEL_* variable asks for it (see [Setup]).
// Labels have few values; names of locks, sessions and owners are never labels. Every
// method of Instruments is safe on a nil receiver, safe from any goroutine, does not
// allocate for heartbeats and requests, and never blocks, so it may be called with a
// mutex held. [Telemetry.Shutdown] ends within its timeout, even if a collector does not
// answer.
//
// It does not promise that spans and metrics arrive: if the queue of spans is full,
// further ones are dropped, and a collector that was down gets nothing later.
//
// # Goroutines
//
// Those of the OpenTelemetry SDK: one that sends batches of spans, and one that
// sends metrics at an interval, each only if it is switched on. Shutdown ends them.
package telemetry
