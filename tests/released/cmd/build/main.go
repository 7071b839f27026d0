// Command build compiles the programs of a release for a script, and prints their directory. Its argument
// is the release's version. Run it in the module's directory.
package main

import (
	"fmt"
	"log"
	"os"

	"github.com/raftlock/raftlock/tests/released"
)

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: build VERSION")
	}
	r, err := released.Find(os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	bin, err := r.Build(".")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(bin)
}
