// Package address finds the IP addresses that an agent uses.
//
// [Settings] turn --bind, which may be an interface or a subnet, into an address of this host. A
// [Follower] keeps the agent at that address across starts, tells it from a floating one, and reports
// when it is lost or has changed. A [Resolver] finds the servers' addresses for a tenant's sidecar.
//
// Goroutines: a Resolver has one for each running lookup, and its Close waits for them.
package address
