package daemon

import (
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/agent/daemon/options"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// statusWith waits until an agent's status has this text, and returns it.
func statusWith(t *testing.T, o options.Options, text string) (s raftlock.Status) {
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

// inPlaintext returns the options of an agent that works with others, without a key.
func inPlaintext(t *testing.T) options.Options {
	o := alone(t)
	o.InsecurePlaintext = true
	return o
}

func TestStatusNamesWrongSettings(t *testing.T) {
	waiting := func(name string, expect int, join ...string) options.Options {
		o := inPlaintext(t)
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

func TestStatusNamesAnotherInitial(t *testing.T) {
	a, b := inPlaintext(t), inPlaintext(t)
	a.Dev, a.JoinOnly, a.Name, a.Initial = false, true, "a", []string{"a"}
	b.Dev, b.JoinOnly, b.Name, b.Initial = false, true, "b", []string{"b"}
	b.Join = []string{startToJoin(t, a)}
	defer start(t, b)()
	statusWith(t, b, "--initial is b on b, but differs on a")
}

// An agent that could never start a cluster blames its --join while it finds nobody, and its setting only afterwards.
func TestStatusOfAJoinerBeginsWithTheJoin(t *testing.T) {
	for setting, change := range map[string]func(*options.Options){
		"--role is forwarder":                func(o *options.Options) { o.Role = options.RoleForwarder },
		"--initial does not name this agent": func(o *options.Options) { o.Initial = []string{"x", "y", "z"} },
	} {
		t.Run(setting, func(t *testing.T) {
			o := inPlaintext(t)
			o.Dev, o.Name, o.Expect, o.Join = false, "b", 3, []string{"localhost:1"}
			change(&o)
			stop := start(t, o)
			if s := statusWith(t, o, "the last join of localhost at "); !strings.HasPrefix(s.Doing, "waiting for a cluster to join") {
				t.Errorf("it says %q", s.Doing)
			}
			stop()

			other := inPlaintext(t)
			other.Dev, other.Expect = false, 3
			o.Join = []string{startToJoin(t, other)}
			defer start(t, o)()
			statusWith(t, o, "waiting for a cluster: ")
			statusWith(t, o, setting)
		})
	}
}
