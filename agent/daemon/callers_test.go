package daemon

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

func TestCallersMistakesAreShown(t *testing.T) {
	needs.Long(t)
	bin := t.TempDir()
	if err := devagent.Programs("../..", bin); err != nil {
		t.Fatal(err)
	}
	cluster := devagent.StartCluster(t, devagent.Config{Bin: bin, Voters: 1})
	leader, ctx := cluster.Hosts[0], t.Context()
	connect := func(t *testing.T, agent *devagent.Member) *raftlock.Client {
		client, err := raftlock.NewClient(raftlock.WithSocket(agent.Socket), raftlock.WithGrace(0))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = client.Close() })
		return client
	}
	awaitLine := func(t *testing.T, agent *devagent.Member, text string) {
		agent.Await(t, "a line with "+text, func(raftlock.Status) bool { return strings.Contains(agent.Log(), text) })
	}

	t.Run("permits", func(t *testing.T) {
		client := connect(t, leader)
		for _, permits := range []int{3, 8} {
			if _, err := client.Lock(ctx, "pool", raftlock.WithPermits(permits)); err != nil {
				t.Fatal(err)
			}
		}
		info, err := client.Get(ctx, "pool")
		if err != nil || len(info.HeldBy) != 2 || info.HeldBy[0].Permits != 3 || info.HeldBy[1].Permits != 8 {
			t.Errorf("got %+v and %v, want holders of 3 and of 8 permits", info, err)
		}
	})

	for kind, request := range map[string]func(*raftlock.Client) error{
		"rate in a session": func(c *raftlock.Client) error { _, err := c.TryLock(ctx, "busy"); return err },
		"rate of reads":     func(c *raftlock.Client) error { _, err := c.Get(ctx, "busy"); return err },
	} {
		agent := cluster.AddHost(t, "--role", "forwarder", "--limit-rate", "1", "--limit-burst", "20")
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			client := connect(t, agent)
			for refusals := 0; refusals < 100; {
				switch err := request(client); {
				case errors.Is(err, raftlock.ErrRateLimited):
					refusals++
				case err != nil && !errors.Is(err, raftlock.ErrHeld):
					t.Fatal(err)
				}
			}
			awaitLine(t, agent, fmt.Sprintf("busiest_command=daemon.test busiest_pid=%d ", os.Getpid()))
		})
	}
}
