// Conformance tests a client of the JSON-lines protocol against real agents, and names each duty
// of docs/protocol.md that the client breaks. README.md says how to write the driver:
//
//	go run ./tests/conformance -- node driver.js
//
// It passes or fails a client for what it does, not for its speed. It exits with 1 if a scenario
// fails, and with 2 if it cannot run. Agents and drivers die with it.
package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
)

func main() {
	only := flag.String("run", "", "run only the scenarios whose name contains this `text`")
	bin := flag.String("bin", "", "take raftlock-sidecar from this `directory`, and build nothing")
	flag.Usage = func() {
		fmt.Fprintln(os.Stderr, "Usage: go run ./tests/conformance [-run TEXT] [-bin DIRECTORY] -- DRIVER [ARGUMENT...]\nSee tests/conformance/README.md.")
		flag.PrintDefaults()
	}
	flag.Parse()
	if flag.NArg() == 0 {
		flag.Usage()
		os.Exit(2)
	}
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) // clean up even if the output is a closed pipe
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	passed, err := conform(ctx, flag.Args(), *only, *bin)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "conformance:", err)
		os.Exit(2)
	}
	if !passed {
		os.Exit(1)
	}
}

// conform starts a cluster, and runs the scenarios. If bin is empty, it builds the agent first.
func conform(ctx context.Context, command []string, only, bin string) (passed bool, err error) {
	chosen, err := choose(only)
	if err != nil {
		return false, err
	}
	if _, err := exec.LookPath(command[0]); err != nil {
		return false, err
	}
	if bin == "" {
		if bin, err = os.MkdirTemp("", "rl"); err != nil {
			return false, err
		}
		defer os.RemoveAll(bin)
		if err := build(bin); err != nil {
			return false, err
		}
	}
	if bin, err = filepath.Abs(bin); err != nil { // "." must not mean a search of PATH
		return false, err
	}
	fmt.Println("Starting three agents.")
	voters, err := devagent.NewCluster(ctx, clusterConfig(bin))
	if err != nil {
		return false, err
	}
	defer voters.Close()
	passed = runAll(ctx, os.Stdout, &cluster{Cluster: voters}, command, chosen)
	return passed, context.Cause(ctx)
}

func build(bin string) error {
	module, err := exec.Command("go", "env", "GOMOD").Output()
	if err != nil {
		return fmt.Errorf("find the source of the agent, or give -bin: %w", err)
	}
	fmt.Println("Building the agent.")
	return devagent.Programs(filepath.Dir(string(module)), bin)
}

// choose returns the scenarios whose name contains text.
func choose(text string) (chosen []scenario, err error) {
	var names []string
	for _, s := range scenarios {
		names = append(names, s.name)
		if strings.Contains(s.name, text) {
			chosen = append(chosen, s)
		}
	}
	if len(chosen) == 0 {
		return nil, fmt.Errorf("-run: no scenario's name contains %q; the names are: %s", text, strings.Join(names, ", "))
	}
	return chosen, nil
}

// runAll runs the scenarios and prints their results. Those that kill an agent come last, one at
// a time, and only if the others have passed, because those can tell the duties apart.
func runAll(ctx context.Context, out io.Writer, c *cluster, command []string, chosen []scenario) (passed bool) {
	var mu sync.Mutex
	var broken []duty
	passed = true
	run := func(s scenario) {
		r := s.run(ctx, c, command)
		mu.Lock()
		defer mu.Unlock()
		switch {
		case ctx.Err() != nil:
			passed = false
		case r.problem != "":
			passed, broken = false, append(broken, r.duty)
			fmt.Fprintf(out, "FAIL %s: %s: %s\n", s.name, r.duty, r.problem)
			for line := range strings.Lines(r.details) {
				fmt.Fprintf(out, "       %s\n", strings.TrimRight(line, "\n"))
			}
		case r.skipped != "":
			fmt.Fprintf(out, "skip %s: %s\n", s.name, r.skipped)
		default:
			fmt.Fprintf(out, "ok   %s\n", s.name)
		}
	}
	if chosen[0].first { // a client that fails it would fail all others in the same way
		run(chosen[0])
		if !passed {
			return false
		}
		chosen = chosen[1:]
	}
	var parallel sync.WaitGroup
	for _, s := range chosen {
		if !s.killsAgent {
			parallel.Go(func() { run(s) })
		}
	}
	parallel.Wait()
	for _, s := range chosen {
		if s.killsAgent && passed {
			run(s)
		} else if s.killsAgent && ctx.Err() == nil {
			fmt.Fprintf(out, "skip %s: fix the failures first\n", s.name)
		}
	}
	slices.Sort(broken)
	for _, d := range slices.Compact(broken) {
		if d != noDuty {
			fmt.Fprintf(out, "The client breaks %s of docs/protocol.md.\n", d)
		}
	}
	if passed {
		fmt.Fprintln(out, "The client passed.")
	}
	return passed
}
