// Package lines serves the protocol of docs/protocol.md: JSON lines on the application socket. It
// is an adapter for session.Host, and does for a client what an SDK does on a session stream.
// Design section 7 has the rules for its deadline.
//
// No state outlives a connection. A client's request ids serve as the session's sequence numbers in
// the Raft log, and each hello lists the client's holds and waits.
// Only id 1 opens a session, so an ended one is not reopened unnoticed. A client never repeats a
// lock request, or a hold that it has used could lose its minimum time.
//
//   - conn.go reads and writes lines, with size limits.
//   - messages.go decodes them.
//   - requests.go makes the Host's requests from the client's messages.
//   - responses.go makes messages from the Host's responses.
//   - clock.go converts between the clocks of client and agent.
//
// Goroutines: Serve starts one that reads and one that writes, and waits for both. The reader never
// waits for the writer, so pings and unlocks arrive even if the client does not read.
package lines
