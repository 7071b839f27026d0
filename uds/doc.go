// Package uds is the Unix socket side of an agent: it claims a path, identifies the connecting
// processes, and serves gRPC, HTTP/1.1 and JSON lines on one socket. It handles processes and
// connections, and knows nothing of sessions or locks. It needs Linux.
//
// For development it also runs on macOS, where it polls for exits, and trusts the socket's directory
// to be private. The build tag portable selects that code on Linux.
//
// # What it promises
//
//   - Two agents never serve one path. A file that is not a socket is never
//     touched, and neither is a socket file on which somebody still listens. Nobody
//     can connect before the file has its final owner and mode. When a stale file is
//     replaced, there is always a file at the path.
//   - A [Peer] is the process that called connect, as the kernel reports it. The
//     exit of that process is seen at once, even if another process, such as a forked
//     child, keeps the connection open. A zombie counts as exited. [Peer.Same] and
//     [Kernel.Gone] return true only if that is certain. Where the kernel gives this agent
//     no pidfd of the peer, the peer can send its own with its first bytes.
//   - One user's connections cannot lock others out: their number is limited, in total and
//     for each user. At a limit, a new connection replaces an idle one. A connection on
//     which the client sends nothing is closed after some seconds, and so is a gRPC
//     connection of a process that is stopped (SIGSTOP).
//   - A client that is refused at a limit, or for lack of descriptors, is told why in its own
//     protocol, and which program has the most connections. In a flood of refused connections
//     that send nothing, it may only find its connection closed.
//   - The memory of one user's unfinished requests and unread answers is limited: see
//     [limit.Memory]. At the limit, the server refuses new gRPC calls. HTTP handlers
//     refuse by themselves, with [limit.Full].
//   - Run returns after its goroutines and all handlers have, and leaves no
//     descriptors or files behind except the lock file.
//
// # What it does not promise
//
//   - That a peer may do what it asks for: the only policy is the file's mode.
//   - A limit on the memory that handlers keep, unless they count it with limit.Count.
//   - That a request comes from the peer itself. A descriptor can be inherited or
//     passed on, and the peer is still the process that connected.
//   - Before Linux 6.5, that the peer is the right process in one rare case: it
//     connected, left the connection to a child, and died before it was accepted, and
//     a later process reused its PID.
//   - That clients are served before Run runs or after it has ended. They may wait or
//     be refused.
//
// A panic in a handler of HTTP or gRPC ends the agent, because a broken agent must not
// go on renewing leases. No input causes a panic.
//
// # Goroutines
//
// [Server.Run] starts them all and waits for them: one that accepts connections, one
// that is notified of exits, one that keeps the bounds of [Departure] recent,
// one for each connection that has sent nothing yet, is being refused
// or uses JSON lines, and those of grpc-go and net/http with their handlers. Listen, [Peer.Watch] and
// [Kernel] start none: ten thousand watched processes cost descriptors, not threads.
package uds
