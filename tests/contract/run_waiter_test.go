package contract

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
	"github.com/raftlock/raftlock/tests/released"
)

// The CLI's own tests have the limits and the pauses of raftlock run.
func TestRunWaits(t *testing.T) {
	needs.Also(t, "upgrade")
	p := goProgram(t, "run-waiter")
	p.release, _ = released.Compared(t)
	all := []string{"run", "shared", "permit"}
	periodic := []string{"periodic"}
	outcomes := table{
		{scenarios: []string{"try-cut-off"}, calls: periodic, outcome: "exit status 75", why: "the status for no quorum"},
		{scenarios: []string{"try-agent-down"}, calls: periodic, outcome: "exit status 69", why: "the status for no agent"},
	}
	checkWaits(t, p, outcomes, calls{
		unlimited: all, direct: all, steadfast: all, periodic: periodic,
		only: slices.Concat(retries, []string{"restart", "agent-stopped", "cut-off", "begin-cut-off", "begin-agent-down", "drain"}),
	})
}

// runWaiter is a waiter whose calls are processes of raftlock run. They take no limit.
func runWaiter(ttl time.Duration) {
	returning, letReturn, err := os.Pipe()
	if err != nil {
		panic(err)
	}
	cli := filepath.Join(filepath.Dir(os.Getenv("RAFTLOCK_SIDECAR")), "raftlock")
	for in := bufio.NewScanner(os.Stdin); in.Scan(); {
		name, _, isCall := strings.Cut(in.Text(), " ")
		if !isCall {
			_ = letReturn.Close()
			continue
		}
		cmd := exec.Command(cli, slices.Concat(
			[]string{"run", "--ttl", ttl.String(), "--priority", fmt.Sprint(waiterPriority), "--metadata", "command=" + name},
			[]string{"--timeout", never.String()}, // without it, a run that finds no agent exits
			map[string][]string{"shared": {"--shared"}, "permit": {"--permits", "2"}, "periodic": {"--hold-at-least", ttl.String()}}[name],
			[]string{name, "--", "sh", "-c", "echo start " + name + "; exec cat"},
		)...)
		cmd.Stdin, cmd.Stdout, cmd.Stderr = returning, os.Stdout, os.Stderr
		run, err := devagent.Spawn(cmd)
		if err != nil {
			panic(err)
		}
		go func() {
			<-run.Done()
			outcome := "ok"
			if !cmd.ProcessState.Success() {
				outcome = cmd.ProcessState.String()
			}
			fmt.Println("ended", name, outcome)
		}()
	}
}
