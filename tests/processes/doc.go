// Package processes tests a cluster of real agents and real applications. They are the
// programs that we ship, running as processes of this host, while the tests kill them,
// stop them and cut their networks.
//
// Package sim meets more faults in a minute than this package in a day. But it cannot
// stop a process between a check and the use of its result. And it has no real sockets,
// process descriptors or disks. That is why this package exists. It has only tests, so
// there is nothing to import.
//
// # What you can rely on
//
//   - The agents are built from this source tree, once in each run.
//   - Several runs do not disturb each other. Each has its own network namespace with its
//     own loopback interface, so all can use the same addresses and ports.
//   - Nothing is left behind, however a run ends. A process dies with the thread that
//     started it, and a namespace disappears with its last process.
//   - The applications are this same test binary, started again. They do what the test
//     tells them through a pipe. They report what they saw, for example when a lock was
//     granted, or whether Valid was ever false. Their times are read from CLOCK_BOOTTIME,
//     as the agents' are.
//   - A test fails only if a promise is broken, not because something was slow but within
//     what is promised. Speeds are printed, one per line, with the speed that we aim for.
//
// # What you cannot rely on
//
//   - These tests say nothing about differences between clocks: all processes share one
//     clock.
//   - A run need not meet every race. That is why the long form repeats each test many
//     times.
//
// # Under fire
//
// TestUnderFire draws faults from a seed. Meanwhile, clients of four kinds (both SDKs,
// HTTP, raftlock run) compete for locks, and write down their requests and the answers.
// Package tests/processes/fire checks these histories. The table of faults is in nemesis_test.go. An
// ordinary run lasts 45 s. With RAFTLOCK_FIRE=8h it runs for a night, in rounds of two
// minutes, each with its own history. In half of the runs, agents of the previous release take
// part, as during an upgrade. In half of them, voters are replaced after some seconds.
//
// These faults are not among them: single packets that are lost or doubled, hosts that
// lose power, and clocks with another rate. Package sim has all of these. Nor are there
// disks that lose a write after a successful sync. In package sim, a disk that is restored
// from a backup comes closest to that.
//
// # The long form
//
// The tests are slow, so select them with -run, or set RAFTLOCK_SLOW=1. An ordinary run tries
// everything a few times. These variables make it longer:
//
//	RAFTLOCK_TRIALS    how often each thing is tried: 50 in a long run, otherwise 1 to 5.
//	                   Use -parallel 1 too, or the figures are those of two clusters that
//	                   run at the same time
//	RAFTLOCK_SESSIONS  how many sessions are renewed during RAFTLOCK_QUIET: 1000 in a long
//	                   run, otherwise 100
//	RAFTLOCK_QUIET     how long nothing may be added to the log: 1m in a long run,
//	                   otherwise 6s
//	RAFTLOCK_DEATHS    how many of twelve agents die in TestDeadVotersAreReplaced: 7 in a
//	                   long run, otherwise 2
//	RAFTLOCK_FIREWALL  makes TestFirewall try all rules, and says how long each lasts: 6s
//	                   in a long run; otherwise it tries two rules for 4s
//	RAFTLOCK_FIRE      how long TestUnderFire injects faults; by default 45s
//	RAFTLOCK_SEED      the seed of TestUnderFire; by default a new one, which is printed
//	RAFTLOCK_KEEP      a directory for the agents' logs and state, which is not deleted
//	RAFTLOCK_TRACE     the file into which TestTrace writes its trace, as OTLP JSON
//	RAFTLOCK_PYTHON    a Python that has the SDK (make python-venv makes one)
//
// It needs Linux 6.5, ip and tc (iproute2), nsenter, curl, and either root or user
// namespaces.
package processes
