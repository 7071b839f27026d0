package daemon

import (
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/agent/daemon/options"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// A new agent has another key file than its join target, or none. Both log what to do, and the
// new agent starts no cluster, although it needs no other agent for that.
func TestNewAgentWithoutTheRightKey(t *testing.T) {
	ctx := within(t)
	logged := func(o *options.Options) told {
		lines := make(told, 10_000)
		o.Log = slog.New(slog.NewTextHandler(lines, nil))
		return lines
	}
	with := func(key string) string {
		path := filepath.Join(t.TempDir(), "cluster.key")
		write(t, path, key)
		return path
	}
	first := alone(t)
	first.KeyFile = with(newKey(t))
	firstLog := logged(&first)
	address := startToJoin(t, first)

	for _, test := range []struct{ name, keyFile, says, firstSays string }{
		{"another key", with(newKey(t)), "copy the same key file to both hosts", "copy the same key file to both hosts"},
		{"no key", "", "copy the key file to this host", "copy the key file to that host"},
	} {
		t.Run(test.name, func(t *testing.T) {
			o := alone(t)
			o.Dev, o.Name, o.KeyFile, o.Join = false, "b", test.keyFile, []string{address}
			o.InsecurePlaintext = test.keyFile == ""
			log := logged(&o)
			defer start(t, o)()
			log.until(t, ctx, "level=WARN", "a join target does not belong to this cluster", test.says)
			firstLog.until(t, ctx, "level=WARN", "refused a connection from another host", test.firstSays)
			client, err := raftlock.NewClient(raftlock.WithSocket(o.Socket))
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = client.Close() }()
			for poll := time.NewTicker(20 * time.Millisecond); ; <-poll.C {
				s, err := client.Status(ctx)
				if err != nil || s.ClusterID != "" {
					t.Fatalf("%v, %+v", err, s)
				}
				if strings.Contains(s.Doing, "not starting a cluster, because a join target does not belong to it") {
					break
				}
			}
		})
	}
}
