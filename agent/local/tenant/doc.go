// Package tenant builds a tenant's sidecar: an agent that the cluster does not trust. It has no key,
// no gossip and no Raft server. It logs in at the servers' port for tenants, and then uses the link
// like any agent.
//
// The leader enforces what a tenant may do. Nothing here protects other tenants.
//
// Network, disk, clocks and randomness are injected. [Sidecar.Run] starts the router, the ticker and
// the search for orphaned sessions, and waits for them.
package tenant
