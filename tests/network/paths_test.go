//go:build linux

package network

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// startVoters starts a cluster on these hosts, and makes the first one its leader.
func startVoters(hosts []*host, flags ...string) {
	for _, h := range hosts {
		h.start(append(flags, fmt.Sprint("--expect=", len(hosts)), "--join", hosts[0].address)...)
	}
	hosts[0].lead()
}

// filter applies a rule of nftables to the packets that arrive at this host.
func (h *host) filter(rule string) {
	h.sh("nft 'table ip wall { chain inward { type filter hook input priority 0; %s; }; }'", rule)
}

func TestPathThatCarries1280Bytes(t *testing.T) {
	l := newLab(t)
	hosts := []*host{l.host(1), l.host(2), l.host(3), l.host(4), l.host(5)}
	for _, h := range hosts {
		h.sh("ip link set eth0 gso_max_segs 1") // or the filter would see several segments as one packet
		h.filter("iifname eth0 meta length > 1280 counter drop")
	}
	voters, forwarder, sidecar := hosts[:3], hosts[3], hosts[4]
	startVoters(voters, l.agents.Tenants.ServerFlags("")...)
	forwarder.start("--role=forwarder", "--join", voters[0].address)
	sidecar.startSidecar(voters[0].address)
	note := strings.Repeat(rand.Text(), 100)
	for _, h := range hosts {
		h.lock("large-"+h.name, raftlock.WithMetadata(map[string]string{"note": note}))
	}
	if out, err := forwarder.raftlock("snapshot", "save", t.TempDir()+"/backup"); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	voters[0].leadsAndFollows(voters[1])
	for _, h := range hosts {
		if rules, _ := h.run("nft", "list", "ruleset"); !strings.Contains(rules, "packets 0 ") {
			t.Errorf("%s got large packets:\n%s", h.name, rules)
		}
	}
}

// cutOffForwarder starts three voters and a forwarder with a lock. Then the leader applies verdict to the
// forwarder's packets.
func (l *lab) cutOffForwarder(verdict string, voterFlags, forwarderFlags []string) (voters []*host, forwarder *host, held *raftlock.Lock) {
	voters, forwarder = []*host{l.host(1), l.host(2), l.host(3)}, l.host(4)
	startVoters(voters, voterFlags...)
	forwarder.start(append(forwarderFlags, "--role=forwarder", "--join", voters[0].address)...)
	held = forwarder.lock("held")
	voters[0].filter("ip saddr " + forwarder.address + " " + verdict)
	return voters, forwarder, held
}

func TestDetour(t *testing.T) {
	t.Parallel()
	for _, verdict := range []string{"drop", "reject", "reject with tcp reset"} {
		t.Run(verdict, func(t *testing.T) {
			voters, h, held := newLab(t).cutOffForwarder(verdict, nil, nil)
			h.grants()
			status := h.says("reaches the leader host1 by a detour through")
			h.answers("/metrics", `raftlock_problem{problem="other"} 1`, "raftlock_serving 1")
			h.answers("/readyz", `"ready"`)
			relay := slices.IndexFunc(voters, func(v *host) bool { return strings.Contains(status, "through "+v.name) })
			voters[relay].unplug()
			h.grants()
			h.says("by a detour through " + voters[3-relay].name)
			voters[0].sh("nft flush ruleset")
			h.until("a direct link", func(ctx context.Context) error {
				if s := h.agent.Status(ctx); !s.HasQuorum || strings.Contains(strings.Join(s.Outlook, "\n"), "detour") {
					return fmt.Errorf("the status is %+v", s)
				}
				return nil
			})
			h.answers("/metrics", `raftlock_problem{problem="other"} 0`)
			must(t, held.Unlock(t.Context())) // it fails for a lost lock
		})
	}
}

func TestVoterOnADetourIsNotReady(t *testing.T) {
	l := newLab(t)
	voters := []*host{l.host(1), l.host(2), l.host(3)}
	startVoters(voters)
	leader, h := voters[0], voters[1]
	h.answers("/startupz", `"started"`)
	leader.filter("ip saddr " + h.address + " tcp dport 7950 drop")
	h.answers("/readyz", `"not ready"`, "no direct path to the leader host1 at "+leader.address)
	h.grants()
	h.answers("/startupz", `"started"`)
	h.answers("/metrics", `raftlock_problem{problem="other"} 1`, "raftlock_serving 1")
	if out, err := h.raftlock("status", "--want", "serving"); err == nil || strings.Contains(out, "starting") {
		t.Errorf("status --want serving: %v\n%s", err, out)
	}
	leader.sh("nft flush ruleset")
	h.answers("/readyz", `"ready"`)
}

func TestNoDetourWhilePlaintextIsAccepted(t *testing.T) {
	t.Parallel()
	plaintext := []string{"--insecure-plaintext"}
	for name, flags := range map[string][2][]string{"by the servers": {plaintext, nil}, "by the agent": {nil, plaintext}} {
		t.Run(name, func(t *testing.T) {
			_, h, _ := newLab(t).cutOffForwarder("reject with tcp reset", flags[0], flags[1])
			time.Sleep(10 * time.Second) // much longer than the search for a detour
			h.says("cannot connect to the leader host1")
		})
	}
}
