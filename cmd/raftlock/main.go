// Command raftlock is RaftLock's CLI. It runs a command under a lock, and shows locks and the
// cluster. docs/reference-cli.md lists its commands; the code is in cmd/internal/cli.
package main

import (
	"os"

	"github.com/raftlock/raftlock/cmd/internal/cli"
)

func main() { os.Exit(cli.Main()) }
