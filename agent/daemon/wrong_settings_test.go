package daemon

import (
	"strings"
	"testing"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// statusWith waits until an agent's status has this text, and returns it.
func statusWith(t *testing.T, o Options, text string) (s raftlock.Status) {
	t.Helper()
	client, err := raftlock.NewClient(raftlock.WithSocket(o.Socket))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = client.Close() }()
	for ctx := within(t); !strings.Contains(s.Doing, text); time.Sleep(20 * time.Millisecond) {
		last := s.Doing
		if s, err = client.Status(ctx); err != nil {
			t.Fatalf("%s says %q, want %q: %v", o.Name, last, text, err)
		}
	}
	return s
}

func TestStatusNamesWrongSettings(t *testing.T) {
	waiting := func(name string, expect int, join ...string) Options {
		o := alone(t)
		o.Dev, o.Name, o.Expect, o.Join = false, name, expect, join
		return o
	}
	a := waiting("a", 5)
	b := waiting("b", 3, startToJoin(t, a))
	defer start(t, b)()
	statusWith(t, b, "--expect is 5 on a, but 3 on b")
	peerAddress := statusWith(t, a, "--expect is 3 on b, but 5 on a").Nodes[0].Address

	c := waiting("c", 3, peerAddress)
	defer start(t, c)()
	statusWith(t, c, "the last join of "+peerAddress+" failed (the port answers, but is not a gossip port)")
}
