package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/raftlock/raftlock/tests/bench/load"
)

var runFigures = []figure{
	{name: "true under a lock, p50 ms", digits: 1, of: func(s load.Sample) float64 { return milliseconds(s.P50) }},
	{name: "true under a lock, slowest ms", digits: 1, of: func(s load.Sample) float64 { return milliseconds(s.P99) }},
	{name: "threads beside the job", of: func(s load.Sample) float64 { return float64(s.Threads) }},
}

// lockCommand returns the command line that runs a job under the lock x, at a server that does not lead.
func (c *cluster) lockCommand(cli string, leader *server, job ...string) []string {
	if c.etcdctl == "" {
		return append([]string{cli, "run", "--socket", c.addresses(c.place, leader)[0], "x", "--"}, job...)
	}
	at := max(0, slices.IndexFunc(c.servers, func(s *server) bool { return s != leader }))
	return append([]string{c.etcdctl, "--endpoints", c.servers[at].address, "lock", "x", "--"}, job...)
}

// runCommands times "raftlock run x -- true" or "etcdctl lock x true", from its start to its exit, one after
// another for the duration.
func (c *cluster) runCommands(ctx context.Context, cli string, duration time.Duration) (load.Sample, error) {
	leader, err := c.leader(ctx)
	if err != nil {
		return load.Sample{}, err
	}
	argv := c.lockCommand(cli, leader.server, "true")
	var took []time.Duration
	for end := time.Now().Add(duration); len(took) == 0 || time.Now().Before(end); {
		begin := time.Now()
		if err := runCLI(ctx, argv[0], argv[1:]...); err != nil {
			return load.Sample{}, err
		}
		took = append(took, time.Since(begin))
	}
	if now, err := c.leader(ctx); err != nil || now != leader {
		return load.Sample{}, errLeaderChanged
	}
	threads, err := threadsBesideJob(ctx, c.lockCommand(cli, leader.server, "sh", "-c", "echo; exec sleep 1"))
	return load.Sample{Ops: len(took), P50: median(took), P99: slices.Max(took), Threads: threads}, err
}

// threadsBesideJob runs a command whose job has one thread. It counts the other threads when the job has
// printed something.
func threadsBesideJob(ctx context.Context, argv []string) (int, error) {
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return 0, err
	}
	_, err = out.Read(make([]byte, 1))
	threads := threadsBelow(strconv.Itoa(cmd.Process.Pid)) - 1
	return threads, errors.Join(err, cmd.Wait())
}

// threadsBelow counts the threads of a process and its descendants.
func threadsBelow(pid string) int {
	tasks, _ := filepath.Glob("/proc/" + pid + "/task/*")
	n := len(tasks)
	for _, task := range tasks {
		children, _ := os.ReadFile(task + "/children")
		for child := range strings.FieldsSeq(string(children)) {
			n += threadsBelow(child)
		}
	}
	return n
}

func runCLI(ctx context.Context, cli string, args ...string) error {
	if said, err := exec.CommandContext(ctx, cli, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s %v: %w: %s", filepath.Base(cli), args, err, said)
	}
	return nil
}
