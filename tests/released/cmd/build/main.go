// Command build compiles the programs of the previous release for a script, and prints their directory.
// Run it in the module's directory.
package main

import (
	"fmt"
	"log"
	"os"

	"github.com/raftlock/raftlock/tests/released"
)

func main() {
	if len(os.Args) != 1 {
		log.Fatalf("build takes no argument, but got %q: it always builds %s", os.Args[1:], released.Previous().Version)
	}
	bin, err := released.Previous().Build(".")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(bin)
}
