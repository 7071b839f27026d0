// Package route finds the leader and keeps one link to it. The sessions of this host use that link.
//
// A [Router] asks the agents that may run Raft who leads, makes a link to that leader, and passes
// the frames that arrive to the sessions. When the link breaks, or when the leader no longer
// answers heartbeats, it looks again. Meanwhile it reports why no leader is reached: because there
// is none, or because too few voters answer.
//
// Nothing that another agent says about the leader is trusted: a server accepts links only if it
// leads, and proves with each answer to a heartbeat that it still does.
//
// Goroutines: Run has one for as long as it runs, and three more for each link. A poll starts one
// for each agent that it asks, and waits for them.
package route
