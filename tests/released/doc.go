// Package released knows the released versions. It tests that the data of each still opens, and that the
// public names of the previous one are still there.
//
// releases.txt lists the releases. For each, testdata/COMMIT has data that it stored: directories (*.tar.gz) and
// backups (*.snap). A JSON file of the same name lists the locks. The files run-job* hold the same locks as the
// others, but "raftlock run" took the lock nightly. Data without such a list has a test of its own: disks-*
// has those for full disks in tests/processes.
//
// The previous release also has:
//
//   - names.txt: its public names, with their types and defaults.
//   - node: programs in TypeScript that use all that its Node.js client exports, for which there is no listing.
//   - source.tar.gz: its source without tests, because a clone may lack the commit. Other packages run its
//     programs and clients.
//   - chart.tgz: its Helm chart.
//
// "make record-release" adds a release, and leaves only the data of the one before it. The programs in node
// are written by hand, and move to the new release.
//
// The go.mod in testdata keeps all this out of the module that "go get" downloads.
//
// The package starts no goroutine.
package released
