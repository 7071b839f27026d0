//go:build !linux && !darwin

package main

import (
	"fmt"
	"os"
)

func main() {
	fmt.Fprintln(os.Stderr, "raftlock-sidecar needs Linux, or macOS for development. On Windows, run it and your programs in WSL 2.")
	os.Exit(1)
}
