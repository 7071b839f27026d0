// Package service has the gRPC services of an agent's sockets: raftlock.v1.RaftLock for
// applications, and raftlock.v1.Admin for administrators. The JSON API calls the same methods.
//
// A request goes through these steps:
//   - It waits if its user has a burst under way (bursts.go). Then it is counted, or refused
//     (limits.go). A list also waits for its turn (turns.go).
//   - It becomes a command or a query for the leader (plain.go for locks without a session,
//     service.go for reads). The streams of sessions are handed to package agent/local/session.
//   - An error becomes a refusal that says the reason, whether the request may have been applied,
//     and what to do (errors.go).
//
// The package starts one goroutine for each session stream and, if there is a policy, for each
// acquire that waits without a session. [API.Wait] waits for them.
package service
