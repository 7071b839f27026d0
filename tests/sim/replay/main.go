// Command replay runs random schedules of package sim. Each seed runs in a process of its
// own. For every seed that fails, the command prints how to repeat the same run, event by
// event. tests/sim/README.md says on what that depends. It is normally called by the
// Makefile's targets sim and replay.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
)

func main() {
	var todo plan
	flag.Uint64Var(&todo.first, "first", rand.Uint64N(1<<40), "the first `seed`; random if not given")
	flag.Uint64Var(&todo.count, "seeds", 0, "number of seeds to run (0: no limit)")
	flag.DurationVar(&todo.most, "for", 0, "how long to run (0: no limit)")
	seed := flag.Uint64("seed", 0, "run only this seed, and print its output")
	least := flag.Bool("minimise", false, "with -seed: leave faults out while it still fails")
	var omit list
	flag.Var(&omit, "omit", "with -seed: leave out these faults, as in `3,5,7`")
	flag.Parse()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	p, err := build(ctx, filepath.Join("bin", "sim"))
	p.omit = omit
	ok := false
	switch {
	case err != nil:
	case *seed != 0:
		ok, err = again(ctx, os.Stdout, p, *seed, *least)
	case todo.count == 0 && todo.most == 0:
		err = errors.New("-seeds or -for is required")
	default:
		ok = explore(ctx, os.Stdout, p, todo)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "replay:", err)
	}
	if !ok {
		os.Exit(1)
	}
}

// again runs one seed and reports whether it has passed. If it fails, again prints its
// history. With least, it prints only the faults that are necessary for the failure.
func again(ctx context.Context, out io.Writer, p program, seed uint64, least bool) (bool, error) {
	o := p.run(ctx, seed)
	switch {
	case ctx.Err() != nil:
		return false, ctx.Err()
	case !o.failed:
		fmt.Fprintf(out, "seed %d passes\n\tevery event: %s\n", seed, o.events)
		return true, nil
	case least:
		var err error
		if o, err = p.minimise(ctx, o); err != nil {
			return false, err
		}
		o.tellFaults(out)
	default:
		fmt.Fprint(out, o.output)
	}
	o.tell(out)
	return false, nil
}
