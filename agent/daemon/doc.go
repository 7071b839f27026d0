// Package daemon runs one agent on a real host. It gives [agent.Agent] its data directory, peer
// port, gossip pool and sockets, and starts and stops all of them.
//
// [Open] is all or nothing: it either acquires the data directory, peer port, sockets and HTTP
// port, or releases them again and returns an error that says what to change. Only the gossip port
// is bound later, in [Daemon.Run], which fails at once if it cannot. Run returns only after
// everything that it started has ended. The package has no logic for locks, leases or elections.
//
// The daemon stops in a fixed order. First it checks its data directory one last time. If the agent leads, it hands
// leadership over, so that the others need not wait for an election. Then it leaves the gossip pool, while the
// agent still serves its applications. Then the sockets close and the agent ends, with
// Raft and its stores last. The peer port closes at the end. No lock of a living process
// is released: the holders live on, and resume their sessions when the agent starts
// again.
//
// Under systemd ([options.Options.FromSystemd]), the daemon serves the sockets that systemd
// passes to it and leaves their files alone. It reports when it is ready, when it is
// stopping, and its status. It feeds the watchdog only after agent.Agent.Progress has
// answered (docs/decisions/0013).
//
// With [options.RoleTenant], it runs a tenant.Sidecar instead, and opens no key, gossip pool or peer port.
//
// Its settings are in package options. Packages datadir, address and policyfile keep its data directory,
// its IP address and its policy.
//
// [RunTest] runs a daemon that an application's tests control.
//
// Goroutines: Run starts one for each part (gossip, keys, the two halves of the peer port, the
// agent, each socket, HTTP, policy, health, watchdog, status, the files for a restart), and
// waits for all of them. For a check of the files that hangs, it waits only for a second.
package daemon
