// Speed measures how fast locks can be taken and released, and what happens when a process dies. Beside RaftLock, it
// measures a cluster of etcd, the Raft library alone and, if you ask for it, Redlock, in the same run. All of them are real
// processes with real files that are synced.
//
//	go run ./bench/speed [-duration 3s] [-rounds 3] [-measure pairs,leader] [-workers 1,64] [-beside etcd] [-at forwarder]
//
// A figure from one machine says nothing about another machine, or about the same one an hour later. So look at the
// ratios: RaftLock's figure divided by that of the column before. In each round, every cluster is measured once, one right
// after the other. They take turns at going first. A figure is the median over the rounds, with the smallest and the
// largest value in brackets. A ratio is the median of the rounds' ratios.
//
// # What is compared
//
//   - RaftLock: five voters and a forwarder. The applications use the socket of a voter that does not lead, or what -at
//     says.
//   - etcd: five servers with default settings. The applications use package concurrency of etcd's client (Session and
//     Mutex), and know the addresses of all five servers. Their leases last 10 s, which is RaftLock's default.
//   - redlock: five Redis servers that sync each change. The applications use the library redsync with its faster
//     options, and their locks last 10 s. It is measured only if -beside names it, because you have to install Redis. It has
//     no figures for hand-offs, reads and leader, because it has no queue, no call that reads a lock, and no leader.
//   - raft-boltdb and raft-wal: five processes that run only hashicorp/raft, with one of these log stores. Package bare
//     says what they do. They show what the library costs.
//
// # What is measured
//
//   - pairs: each worker takes and releases its own lock again and again.
//   - start-unlock: the same with one worker that does not wait for its releases (Lock.StartUnlock). Only RaftLock has
//     such a call. The others wait, as in pairs.
//   - syncs: how often the servers wait for the disk during pairs.
//   - hand-offs: contenders share one lock, each with its own session. The time of a hand-off is from the holder's call
//     that releases the lock until the next contender has it.
//   - reads: 64 readers look who holds a lock: linearizably, and from any server.
//   - leader: the process that leads is killed, or stopped by SIGTERM and started again. Five applications take and
//     release locks all the time, at the other servers. Each has a longest time without a lock.
//   - holder: a process that holds a lock is killed. The figure is the time until a process that waits has the lock. With
//     RaftLock, the two use different agents. The second table shows how long the kernel needed to remove the killed one.
//
// Sixteen workers are goroutines of one application, with one session. So 64 workers are four applications, which is
// about the usual number on one host. The applications of a cluster are in one process of their own.
//
// All processes run with a timer slack of 1 ms, which agents also set for themselves.
//
// # What encryption costs
//
// With -keys, there are two clusters of agents, one with a key file and one in plaintext, and nothing else. All
// applications use the forwarder's socket, so that every request and its answer pass through the network.
//
// # What it does not tell
//
// All processes share one machine and one disk, while six hosts have six of each. The network is loopback. If the leader
// changes during a measurement that is not about this, the program prints a note and measures again.
//
// # Processes and goroutines
//
// The program starts every process from the thread of its main goroutine, with a parent-death signal. So these processes
// end with the program, however it ends. On Ctrl-C and at the end, the program stops them cleanly and removes its
// directory. The goroutines that wait for an answer or for the end of a process end with it.
package main
