// Package released knows the released versions, and tests that what they offered and stored still works.
//
// releases.txt lists them. For each, testdata has, under the release's commit:
//
//   - COMMIT.txt: its API, as a listing. The Node.js client has none: a program in TypeScript uses all that it exports.
//   - COMMIT/source.tar.gz: its source without tests, because a clone may lack old commits. Tests build it with
//     today's versions of raft, serf, memberlist and go-metrics (see Release.Unpack). From 0.6.0 on, it has the Python client.
//   - COMMIT/*.tar.gz and backup.snap: data that it stored. A JSON file of the same name lists the locks.
//   - Programs that were written for it. The tests run them unchanged against today's agent.
//
// "make record-release" writes all of these but the programs. The files run-job* hold the same locks as the
// others, but "raftlock run" took the lock nightly.
//
// The go.mod in testdata keeps all this out of the module that "go get" downloads.
//
// Other packages run a release's agents and CLI. Compiling one takes a minute, so only the previous release
// is in use, unless RAFTLOCK_RELEASES is "all". "make release-check" sets that, and runs the tests whose
// names contain OldRelease.
//
// The package starts no goroutine.
package released
