// Command released builds the programs of 0.2.0 for run.sh, and prints their directory.
package main

import (
	"fmt"
	"log"

	"github.com/raftlock/raftlock/tests/devagent"
)

func main() {
	bin, err := devagent.Released(".", "1f140e07")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(bin)
}
