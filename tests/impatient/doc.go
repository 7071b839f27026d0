// Package impatient tests callers that give up on their requests and try again, while real agents stall.
// What it covers lies outside the simulator and tests/sim/promise: the order in which an agent reads its
// connections, and what HTTP and gRPC libraries do when a call is abandoned.
package impatient
