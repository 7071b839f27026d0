// Package link is the peer port, through which agents talk to each other. Every agent keeps one
// link to the leader: a bidirectional stream that carries frames in batches. Agents also make unary
// RPCs to each other ("questions"), for example to get a Raft term or to agree on the members of a
// new cluster. Raft uses the same port. Its connections begin with four bytes that tell them apart
// (Protocol). So do those that an agent relays between two others (Detour, Mux.Relay).
//
// The rest of the tree sees only the interfaces in link.go, and Outbox, which queues the
// frames for one end of a link. Client and Serve implement the interfaces with gRPC, and
// Self in memory, for an agent that calls itself. A simulation may use another implementation.
//
// The tenants' port (ServeTenants, DialTenant) carries only links, and does not use gRPC. Its peers are
// not trusted: their messages are small, unknown fields are dropped, and a vanished one is noticed
// within 30 s.
//
// # What it promises
//
//   - The frames in each direction of a link arrive in the order in which they were sent, each at
//     most once. If that is not possible, the link ends.
//   - Everything that Recv returns was checked: no batch is larger than its limits, no
//     frame is empty, and every session id that is set has 16 bytes. An invalid frame
//     ends the link, and the Recv that found it returns the reason. If an agent sent the
//     invalid frame to the leader, the agent gets the reason too.
//   - If a peer vanishes without closing its connection, this is noticed within 15 s.
//     Calls of Recv, Send and Ask that wait for that peer then return. Ask also returns
//     when its context ends.
//   - If an address was unreachable and comes back, it can be reached again within a
//     second.
//   - Close makes every blocked call return.
//
// # What it does not promise
//
// It does not promise that a frame was delivered when Send returns. Only an answer shows
// that.
//
// It does not promise that an answer comes from the agent that was asked, because
// addresses are reused. So the caller must compare the ids in the answer.
//
// It does not authenticate peers: the caller's dial and accept functions do. A peer that may
// connect can make an agent use much memory: 4 MiB for each call, 1024 calls on each connection,
// and any number of connections.
//
// Text in a frame that is not UTF-8 closes the link, so check text where it enters the agent. Self encodes
// nothing, so it checks neither that nor the size of a message.
//
// The package does not interpret frames.
//
// # Goroutines
//
// Serve, ServeTenants and Mux.Run return only after all their goroutines have ended, and with them all
// calls of Handler. A Client has the goroutines of gRPC, and one that pings each silent connection. Close ends them. Each
// link takes two goroutines at the leader as long as it lasts (one in the gRPC call, one
// in the Handler), besides those that gRPC needs for itself. A relayed connection takes two.
// Self runs each call of its Handler in a goroutine, and its Close waits for them.
package link
