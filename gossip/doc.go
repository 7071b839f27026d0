// Package gossip finds the other agents: which ones are alive, at which addresses, and
// what they say about themselves. It uses Serf, which uses memberlist. It knows nothing
// about locks, Raft or links.
//
// A Pool is one agent's membership in the gossip pool. It publishes the agent's metadata
// in Serf's tags. It never stops trying to join the other agents. And it keeps a copy of
// what Serf knows, which can be read at any time:
//
//	pool, err := gossip.New(config)
//	go pool.Run(ctx)
//	changed := pool.Changed()
//	for _, m := range pool.Members() { ... }
//	<-changed
//
// # What it promises
//
//   - Members, All, Changed, Address and Publish do not wait for Serf or the network.
//   - Members has one entry for each agent name, and always one for this agent. After restarts, the
//     entry is for the newest live incarnation. If different agents use the same name, All has
//     each of them.
//   - An agent may come back under its name with another address or another server id. The others
//     see this as soon as the gossip arrives, without waiting for the old incarnation to be
//     declared dead.
//   - Agents find each other as long as one join target can be reached. This is true
//     after a full outage, after a partition, and after all addresses have changed.
//     Names are resolved again at each attempt. Join adds an agent that is no target.
//   - More than 90 agents with the same targets dial a missing one about 7.5 times a second in all.
//   - What unknown nodes say is limited in size and checked before it is returned or
//     logged.
//   - If there is a Guard, only agents that it accepts take part. A connection has 5 s to
//     authenticate, and at most 128 may be unauthenticated at a time.
//   - Serf and memberlist get only the kinds of messages that agents send, even from a holder of the key.
//   - ForeignTargets names the join targets that answer, but do not belong to this cluster.
//
// # What it does not promise
//
// Everything that a member says is only a hint. Anybody who has a key, or who can send
// packets to this port if no key is required, can claim any name, address and server id,
// can make members look failed, and can fill Serf's memory with members. The identity of
// an agent is proved by the hello on the peer port, not here.
//
// A member that is reported as failed may be well, and for some seconds a dead one may
// be reported as alive. No lock may depend on this. Serf's user events and queries are
// not used; those that arrive are dropped.
//
// Incarnations are ordered by their host's wall clock. If that clock was set back, the older
// incarnation is reported until it is declared failed.
//
// # Threads
//
// New starts no goroutine. Run starts these and waits for them:
//
//   - drain takes Serf's events and does nothing else, because Serf holds locks while
//     an event waits;
//   - watchMembers copies Serf's members into the view when they change;
//   - sendMetadata passes published values to Serf, which waits until they are broadcast;
//   - the joiner has three for each join target, and those of at most four checks of it;
//   - the exchanger has two that sync the full state with other agents: one soon after
//     this agent has found any, and one when it may have missed news of a large pool;
//   - watchKeys publishes the ids of this agent's keys when they change;
//   - the transport has one that unseals packets, one that accepts connections, and one for
//     each connection that has not authenticated yet.
//
// Serf and memberlist start about fifteen goroutines of their own. Shutdown tells them
// to end, but does not wait for all of them. A last probe, or an answer to a connection
// from an unknown node, can take up to 10 s.
package gossip
