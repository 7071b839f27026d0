// Package lazy moves work from the start of a program to its first use. "raftlock run" starts the CLI twice
// for each job, and compiling its regular expressions there would cost a short job 3% more CPU time.
//
// The package starts no goroutine.
package lazy

import (
	"regexp"
	"sync"
)

// Regexp returns a function that compiles expr at its first call, and is safe for concurrent use.
// That function panics if expr is invalid, so a test must reach each expression.
func Regexp(expr string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(expr) })
}
