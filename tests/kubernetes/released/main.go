// Command released builds the programs of a release for run.sh, and prints their directory. Its
// argument is the release's commit, as in tests/released/testdata.
package main

import (
	"fmt"
	"log"
	"os"

	"github.com/raftlock/raftlock/tests/devagent"
)

func main() {
	bin, err := devagent.Released(".", os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(bin)
}
