package processes

import (
	"fmt"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// A rule of a firewall blocks packets to one port, between an agent's host and all others.
type rule struct {
	protocol string // "tcp" or "udp"
	port     int
	// direction is "in" for the host's own port, and "out" for that port of the other hosts.
	direction string
	// action is "drop", "reject" (with an ICMP error) or "reset" (with a TCP reset).
	action string
	// onlyNew lets TCP connections go on that exist already.
	onlyNew bool
}

func (r rule) String() string {
	name := fmt.Sprintf("%s-%d-%s-%s", r.protocol, r.port, r.direction, r.action)
	if r.onlyNew {
		name += "-new"
	}
	return name
}

// block adds a rule to the firewall of the agent's network namespace. The cluster's plan must have
// apart. lift removes all rules of this agent.
func (a *agent) block(t testing.TB, r rule) (lift func()) {
	t.Helper()
	needs.Programs(t, "nft")
	if a.c.net == nil {
		t.Fatalf("%s has no network namespace of its own", a.Name)
	}
	hook, match := "input", "iifname eth0"
	if r.direction == "out" {
		hook, match = "output", "oifname eth0"
	}
	match += fmt.Sprintf(" %s dport %d", r.protocol, r.port)
	if r.onlyNew {
		match += " tcp flags & (syn|ack) == syn"
	}
	action := strings.Replace(r.action, "reset", "reject with tcp reset", 1)
	must(t, a.on.feed(fmt.Sprintf("table inet test { chain %s { type filter hook %[1]s priority 0; %s %s; }; }\n", hook, match, action), "nft", "-f", "-"))
	return func() { must(t, a.on.run("nft", "delete", "table", "inet", "test")) }
}
