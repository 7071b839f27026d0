// Speed measures the latency and throughput of locks, and the failover time when a process dies. Beside RaftLock, it
// measures etcd and, if you ask for it, Redlock, in the same run. All of them are real processes that sync real files.
// README.md has results, and says how each cluster is set up.
//
//	go run ./tests/bench/speed [-rtt 2ms] [-measure acquire,reads] [-clients 1,16] [-beside etcd,redlock]
//
// In each round, every cluster is measured once, and they take turns at going first. A figure is the median over the
// rounds, with the smallest and the largest value in brackets. A ratio is RaftLock's figure divided by that of the column
// before: the median of the rounds' ratios. Only ratios can be compared between runs.
//
// # What is measured
//
//   - acquire: each client acquires and releases its own lock in a loop. The latency is that of the acquire; the
//     throughput counts an acquire and its release as one operation.
//   - start-unlock: the same with one client that does not wait for its releases (Lock.StartUnlock). etcd and Redlock
//     have no such call, and wait.
//   - hand-offs: contenders share one lock. The latency is from the holder's release until the next one has the lock.
//   - reads, stale-reads: each client reads who holds a lock, linearizably or from any server.
//   - run: "raftlock run x -- true" and "etcdctl lock x true", from start to exit, at a server that does not lead.
//   - outage: the leader is killed, or frozen by SIGSTOP. Five clients at the other servers each ask for a new lock
//     every 50 ms, so no client's timeout counts. The figures are the time from the signal until the first client has
//     a lock, and the longest time between two grants to one client.
//   - holder: a process that holds a lock is killed, while a process at another agent waits for the lock.
//
// Each client has its own connection and session, and the clients are spread over the agents. With -share 16 -at voter,
// sixteen clients are goroutines with one session, and all use one agent. All clients of a cluster run in one process.
//
// With -rtt, every packet between two servers, or between a client and a server of etcd or Redis, is delayed. The limit
// that is printed is two round trips and one sync: to the leader and back, and from the leader to a majority and back.
//
// With -overload, the leader gets 5% of a core, and 256 clients at the forwarder find its capacity. Then callers arrive
// at fixed multiples of that rate, and give up after a second. The goodput is the rate of the locks that were granted in time.
//
// With -features, each size of each feature in features.go gets a new cluster of one voter, or one server of etcd, and a
// process for its client. What is compared runs at the same time, and takes 3 to 7 turns for each row while the others rest.
// The figures are CPU time, and resident memory that is not from a file. A turn begins and ends with the processes at
// rest, and repeats its work for a hundredth of -duration in CPU time.
// So it mostly misses rare costs, such as Raft's snapshots. The agents have no limits on requests, and sessions in Go
// have a TTL of an hour. A command's figures include its start, and those of Node.js and Java some of their compilers' work.
// Traces are exported every 100 ms. tests/bench/README.md says how two builds are compared.
//
// All processes share this machine's CPUs and its disk. If the leader changes during a measurement that is not about
// this, the program prints a note and measures again.
//
// # Processes and goroutines
//
// The program starts every process from the thread of its main goroutine, with a parent-death signal. So these processes
// end with the program, however it ends. On Ctrl-C and at the end, the program stops them cleanly and removes its
// directory. The goroutines that wait for an answer or for the end of a process end with it.
package main
