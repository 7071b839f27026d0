// Package traceviewer receives spans over OTLP, as a collector does, and selects the slow acquires.
// It also serves a web page that draws them: where the time went, and who was in the way.
//
// Spans are kept in memory only, and the oldest are forgotten. Serve starts one goroutine, and
// waits for it.
package traceviewer
