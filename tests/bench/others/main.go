package main

import (
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/raftlock/raftlock/tests/bench/load"
)

func main() {
	if err := run(os.Args[1:], os.Stdin, os.Stdout); err != nil {
		_, _ = fmt.Fprintf(os.Stderr, "others: %v\n", err)
		os.Exit(1)
	}
}

func run(args []string, in io.Reader, out io.Writer) error {
	if len(args) == 2 && args[0] == "feature" {
		return measureFeature(args[1], in, out)
	}
	if slices.Contains(args, "redlock") {
		return load.Serve(in, out, redlockProgram)
	}
	return load.Serve(in, out, etcdProgram)
}
