// Package demo runs a whole cluster of real agents on this host, so that people can see a
// cluster, break it and watch it recover. It is what "raftlock demo" does.
//
// # What it promises
//
// Each agent is a separate process with its own loopback address, sockets, data directory
// and log. Everything is in one directory. When all agents are started, cluster.json
// appears there, complete from the first moment.
//
// An agent that was killed stays dead until a visitor of the page brings it back, or somebody
// starts it with its command from cluster.json. When Run returns, or when its process dies for
// any reason, all agents that it has started are gone. If the directory is used again, the same
// cluster starts at the same addresses.
//
// # The page
//
// Package show has the page, package workers the programs that it shows, and package relay cuts
// agents off. The workers start when somebody opens the page. What a visitor wants is done by the
// goroutine of Run, as everything else.
//
// # What it does not promise
//
// The demo asks each agent a few times a second and prints what the agents report. It
// does not see what happens between two questions. All agents share one disk and one
// host, so this is not a way to run a real cluster.
//
// # Goroutines
//
// Run makes the decisions and prints. It has one goroutine that starts the processes; its
// thread is the parent that the kernel watches (PDEATHSIG). Each agent has two more: one
// waits for its process, and one asks it for its status. With a page, another one asks who holds
// the lock. Run waits for all of them.
package demo
