package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// applicationsVariable is an environment variable. If it is set, the program is the driver for agents.
const applicationsVariable = "RAFTLOCK_SPEED_APPLICATIONS"

// agentOptions says how to start the agents of a cluster.
type agentOptions struct {
	name    string // for the output
	sidecar string
	voters  int
	encrypt bool // the agents share a key
	// prefix is the beginning of the agents' names. It differs from cluster to cluster.
	prefix string
	// host returns the address of the agent with this number.
	host func(i int) string
	// flags and env are given to every agent.
	flags, env []string
}

// hostsFrom puts agents on consecutive addresses. first is the last byte of the first one.
func (l loopback) hostsFrom(first int) func(int) string {
	return func(i int) string { return l.host(first + i) }
}

// startAgents starts the voters, and a forwarder, which is the last in the list.
func startAgents(ctx context.Context, c *children, o agentOptions) (*cluster, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	if o.encrypt {
		keyFile := filepath.Join(c.dir, o.prefix+"cluster.key")
		if err := writeKeyFile(o.sidecar, keyFile); err != nil {
			return nil, err
		}
		o.flags = append(slices.Clone(o.flags), "--key-file", keyFile)
	} else {
		o.flags = append(slices.Clone(o.flags), "--insecure-plaintext")
	}
	a := &cluster{name: o.name, voters: o.voters, place: atForwarder}
	for i := range o.voters + 1 {
		s, err := startAgent(c, o, i)
		if err != nil {
			return nil, err
		}
		a.servers = append(a.servers, s)
	}
	return a, a.connect(ctx, c, startOptions{path: self, env: []string{applicationsVariable + "=1"}})
}

func startAgent(c *children, o agentOptions, i int) (*server, error) {
	name, role := fmt.Sprintf("%svoter%d", o.prefix, i), "auto"
	if i == o.voters {
		name, role = o.prefix+"forwarder", "forwarder"
	}
	socket := filepath.Join(c.dir, name+".sock")
	p, err := c.start(name, startOptions{path: o.sidecar, env: o.env, args: slices.Concat([]string{
		"--name", name, "--role", role, "--expect", fmt.Sprint(o.voters), "--initial", initial(o.prefix, o.voters), "--join-only=false",
		"--data-dir", filepath.Join(c.dir, name),
		"--socket", socket, "--admin-socket", adminSocket(socket),
		"--bind", o.host(i), "--join", o.host(0), "--join", o.host(1),
		"--log-level", "warn",
	}, o.flags)})
	if err != nil {
		return nil, err
	}
	return &server{child: p, id: name, address: socket}, nil
}

func adminSocket(socket string) string { return strings.TrimSuffix(socket, ".sock") + "-admin.sock" }

// initial returns the value of --initial: the names of all voters. With it, the first
// agents do not wait to see whether others come, and none is left out.
func initial(prefix string, voters int) string {
	var names []string
	for i := range voters {
		names = append(names, fmt.Sprintf("%svoter%d", prefix, i))
	}
	return strings.Join(names, ",")
}

func writeKeyFile(sidecar, path string) error {
	key, err := exec.Command(sidecar, "key", "new").Output()
	if err != nil {
		return fmt.Errorf("%s key new: %w", sidecar, err)
	}
	return os.WriteFile(path, key, 0o600)
}
