package service

import (
	"slices"
	"strings"
	"testing"
	"time"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/internal/finding"
)

// The status says who lacks which key, and what can be done next.
func TestKeys(t *testing.T) {
	const old, fresh = "0a9b8c7d", "1f2e3d4c"
	expires := time.Date(2027, 1, 15, 8, 0, 0, 0, time.UTC)
	for _, c := range []struct {
		name string
		s    Security // of agent a
		// agents has one text for each agent: its name, "-" if it is away, and its keys.
		agents string
		keys   []string // an id, and who lacks it
		steps  []string
	}{
		{"plaintext alone", Security{Plaintext: true}, "a; b", nil, nil},
		{"one key", Security{Keys: []string{old}}, "a old; b old", []string{old}, nil},
		{"one key, and a host is away", Security{Keys: []string{old}}, "a old; b old; c-", []string{old + " c"}, nil},
		{"from plaintext to a key", Security{Plaintext: true, Keys: []string{old}}, "a old; b; c", []string{old + " b c"},
			[]string{old + " is missing on b, c; copy the key file there, and start the agent with --key-file"}},
		{"this agent has no key yet", Security{Plaintext: true}, "a; b old", []string{old + " a"},
			[]string{old + " is missing on a; copy the key file there, and start the agent with --key-file"}},
		{"all have a key", Security{Plaintext: true, Keys: []string{old}}, "a old; b old", []string{old},
			[]string{"all 2 running agents have " + old + ": plaintext can be ended with --require-key"}},
		{"a new key on some", Security{Keys: []string{old, fresh}}, "a old new; b old; c old new", []string{old, fresh + " b"},
			[]string{fresh + " is missing on b; copy the key file there"}},
		{"a new key on others", Security{Keys: []string{old}}, "a old; b old new", []string{old, fresh + " a"},
			[]string{fresh + " is missing on a; copy the key file there"}},
		{"a new key on all", Security{Keys: []string{old, fresh}}, "a old new; b old new", []string{old, fresh},
			[]string{"all 2 running agents have " + fresh + ", which stopped hosts need too: the line of " + old + " can be taken out"}},
		{"the old key is gone from some", Security{Keys: []string{fresh}}, "a new; b old new", []string{fresh, old + " a"},
			[]string{"all 2 running agents have " + fresh + ", which stopped hosts need too: the line of " + old + " can be taken out"}},
		{"a host is away", Security{Keys: []string{old, fresh}}, "a old new; b old new; c- old", []string{old, fresh + " c"},
			[]string{"all 2 running agents have " + fresh + ", which stopped hosts need too: the line of " + old + " can be taken out; first copy the key file to c, which does not answer"}},
		{"lines in different orders", Security{Keys: []string{old, fresh}}, "a old new; b new old", []string{old, fresh},
			[]string{"all 2 running agents have " + old + ", which stopped hosts need too: the line of " + fresh + " can be taken out"}},
		{"a certificate that must be renewed", Security{Keys: []string{old}, Expires: expires, Renew: true}, "a old", []string{old},
			[]string{"this agent's certificate expires at 2027-01-15 08:00:00 UTC; renew it"}},
		{"a certificate that has expired", Security{Keys: []string{old}, Expires: expires, Renew: true, Expired: true}, "a old", []string{old},
			[]string{"this agent's certificate expired at 2027-01-15 08:00:00 UTC; renew it"}},
		{"a voter with another key", Security{Keys: []string{old}, ForeignTargets: []string{"10.0.0.2:7946: the peer does not accept key " + old}}, "a old; b- old", []string{old},
			[]string{"no connection to 10.0.0.2:7946: the peer does not accept key " + old}},
		{"many with another key", Security{Keys: []string{old}, ForeignTargets: []string{"10.0.0.2:7946: why", "10.0.0.3:7946: why", "10.0.0.4:7946: why"}}, "a old", []string{old},
			[]string{"no connection to 10.0.0.2:7946: why (and 2 more)"}},
		{"many agents without the key", Security{Keys: []string{old}}, "a old; b; c; d; e; f; g; h", []string{old + " b c d e f g h"},
			[]string{old + " is missing on b, c, d, e, f and 2 more; copy the key file there, and start the agent with --key-file"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			var seen []Seen
			for _, text := range strings.Split(c.agents, "; ") {
				words := strings.Fields(strings.NewReplacer("old", old, "new", fresh).Replace(text))
				name, away := strings.CutSuffix(words[0], "-")
				seen = append(seen, Seen{Name: name, Alive: !away, Keys: words[1:]})
			}
			out := &api.StatusResponse{ClusterId: "c", HasQuorum: true}
			addKeys(out, c.s, seen)
			var keys []string
			for _, k := range out.Keys {
				keys = append(keys, strings.Join(append([]string{k.Id}, k.Missing...), " "))
			}
			if !slices.Equal(keys, c.keys) || out.Plaintext != c.s.Plaintext || (out.CertificateExpiresUnixNanos != 0) != (c.s.Expires == expires) {
				t.Errorf("%q, %v", keys, out)
			}
			if steps := finding.List(out.Findings).Sentences(); !slices.Equal(steps, c.steps) {
				t.Errorf("%q, want %q", steps, c.steps)
			}
		})
	}
}

// After a restart, gossip knows nothing of the agents that do not answer. They may have only the old key.
func TestKeyAdviceAfterARestart(t *testing.T) {
	s := Security{Keys: []string{"old", "new"}, Plaintext: true}
	seen := []Seen{{Name: "a", Alive: true, Keys: s.Keys}, {Name: "b", Alive: true, Keys: s.Keys}}
	members := []*api.Node{{Name: "a"}, {Name: "b"}, {Name: "c"}}

	cutOff := &api.StatusResponse{Nodes: members}
	addKeys(cutOff, s, seen[:1])
	if len(cutOff.Findings) > 0 {
		t.Errorf("without a quorum: got %q, want no advice", cutOff.Findings)
	}

	degraded := &api.StatusResponse{Nodes: members, HasQuorum: true}
	addKeys(degraded, s, seen)
	const first = "; first copy the key file to c, which does not answer"
	if want := []string{"--require-key" + first, "can be taken out" + first}; !slices.EqualFunc(finding.List(degraded.Findings).Sentences(), want, strings.HasSuffix) {
		t.Errorf("with a missing voter: got %q, want the endings %q", degraded.Findings, want)
	}
}
