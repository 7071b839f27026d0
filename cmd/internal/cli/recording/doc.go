// Package recording has only tests. They give simulated agents each of their problems, and compare what
// operators then see with the files in testdata: the text, JSON and exit statuses of raftlock status, the
// probes, and the gauges. Scripts and alert rules depend on these results.
// Other tests sample the status of each host through a start, a restore, a recovery and a hand-over.
//
// After an intended change, write the files again, and read the difference:
//
//	go test ./cmd/internal/cli/recording -run Says -update
package recording
