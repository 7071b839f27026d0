// Package route finds the leader and keeps one link to it. The sessions of this host use that link.
//
// A [Router] asks the agents that may run Raft who leads, makes a link to that leader, and passes
// the frames that arrive to the sessions. When the link breaks or falls silent, it looks
// again. Meanwhile it reports why no leader is reached: because there
// is none, or because too few voters answer. If only its own path to the leader is broken, the link takes a
// detour through another server. In a large cluster it asks only one server at first (informant.go).
//
// A [Tenant] does the same for a tenant's sidecar, through the servers' port for tenants.
//
// Hints about the leader are not trusted. A server accepts links only while it leads, and confirms
// its leadership with a majority before it answers a heartbeat.
//
// Goroutines: Run uses one, plus four for each link, one for a ping and one on a detour. A poll for the leader starts two for each
// agent that it asks. One of them may outlive the poll, and Run waits for it. A Tenant has three for its link, and one for each unanswered login.
package route
