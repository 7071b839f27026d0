// Package trust decides who belongs to the cluster. All agents have the same key file. A
// program that has one of its keys counts as an agent.
//
//   - keyfile.go: the lines of the key file, and what is derived from each
//   - packets.go: the encryption of gossip packets
//   - connections.go: connections, on which both sides prove a key in a TLS 1.3 handshake
//   - unproved.go: the limits on a dialer that has proved nothing yet
//   - credentials.go: what authenticates a connection: a key, or the user's own certificate
//   - guard.go: reading the files, at the start and when they change
//   - pinned.go: TLS on the tenants' port, where a sidecar has no key and pins the servers' certificate
//
// Agents can have different keys for a while. A packet can be decrypted with each of the sender's
// keys, and two agents that connect agree on a key that both have. So key rotation needs no
// coordination: the new line is added on all hosts, in any order, and then the old one is deleted
// on all hosts, in any order.
//
// # What it promises
//
//   - Without a key, nobody connects to an agent as an agent, reads what agents send to each
//     other, or changes it. An agent that has no key itself works with nobody, unless it allows plaintext.
//   - Somebody who records the traffic and gets the key later can read the gossip packets, but
//     not the connections.
//   - When a key is deleted from the file, the connections authenticated with it are closed.
//   - Before it is authenticated, a connection can make the agent read 16 KiB at most.
//   - Keys never appear in errors or in the log, only their ids.
//
// # What it does not promise
//
//   - It does not tell agents apart: a program with a key can pretend to be any agent. Somebody on
//     the network can also redirect a connection to another agent, so the inner protocols name the
//     intended server.
//   - It does not limit a program that has a key. That can exhaust an agent's memory with calls of 4 MiB,
//     gossip states of 32 MiB and log entries of any size, on any number of connections.
//   - A recorded gossip packet can be replayed while its key is in use. memberlist has no replay
//     protection, although its incarnation numbers make agents ignore most old packets. But an
//     agent that has left or restarted can appear in the list of agents again, or be suspected,
//     until the next probe. Locks do not depend on that list.
//   - The ids of keys, and who talks to whom, when and how much, can be seen on the network.
//   - Where plaintext is allowed, somebody on the network can force agents to use it.
//
// Keys have no dates, so a host's clock does not matter for them. It matters for certificates.
//
// Run owns the goroutines that read the files, and returns after they have ended.
package trust
