// Command raftlock is RaftLock's CLI. It runs a command under a lock, and shows locks and the
// cluster. docs/reference-cli.md lists its commands; the code is in internal/cli.
package main

import (
	"os"

	"github.com/raftlock/raftlock/internal/cli"
)

func main() { os.Exit(cli.Main()) }
