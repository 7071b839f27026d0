// Nothing is built in this module. "go get" leaves out a directory that has its own go.mod,
// so users of the SDK do not download the previous release's source, nor the data of all releases.
module github.com/raftlock/raftlock/tests/released/testdata

go 1.27.0
