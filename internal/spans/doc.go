// Package spans builds trees from the OTLP spans of agents and applications, and formats an acquire
// for display: how long each step took, and who was in the way.
//
// docs/tracing.md lists the spans and their attributes. Spans of other programs are shown
// by their names. The package has no goroutines.
package spans
