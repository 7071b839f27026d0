// Package demo implements "raftlock demo". It runs a cluster of real agents on this host, so that
// users can inject faults and watch the recovery.
//
// # Guarantees
//
// Each agent is a separate process with its own loopback address, sockets, data directory
// and log. Everything is in one directory. Once all agents have started, cluster.json is
// written there atomically. Each running agent has a pid file, NAME.pid, and the leader also leader.pid.
//
// A killed agent stays down until it is restarted from the web page, or with its command
// from cluster.json. The page, the pid files and cluster.json then follow the new process.
// When Run returns, or when its process dies for any reason, all agents that it has started
// are gone. If the directory is used again, the same cluster starts at the same addresses.
//
// # The page
//
// Package show serves the web page, package workers runs the sample lock clients, and package
// relay simulates network partitions. The workers start when the page is first opened. Run's
// goroutine executes the actions requested on the page.
//
// # Limitations
//
// The demo polls each agent a few times a second, and misses changes between polls. All agents
// share one disk and one host, so this is not a way to run a real cluster.
//
// # Goroutines
//
// Run makes the decisions and prints. Each agent has two goroutines: one
// waits for its process, and one asks it for its status. With a web page, one more goroutine
// polls the lock's holder. Run waits for all of them.
package demo
