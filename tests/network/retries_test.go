//go:build linux

package network

import (
	"context"
	"testing"
	"time"
)

func TestJoinThroughBadNameServers(t *testing.T) {
	t.Parallel()
	// Each case sets up the resolver of a host, and starts its agent. The name stands for host2.
	for name, arrange := range map[string]func(h *host, names *nameServer, start func()){
		"slow": func(h *host, names *nameServer, start func()) {
			names.answer(3*time.Second, address(2))
			h.resolveWith(names)
			start()
		},
		"the first is down": func(h *host, names *nameServer, start func()) {
			names.answer(100*time.Millisecond, address(2))
			h.resolveWith(h.lab.nameServer(54), names)
			start()
		},
		"late": func(h *host, names *nameServer, start func()) {
			h.resolveWith(names)
			start()
			h.blamesOnly("cannot resolve a name in --join")
			names.answer(0, address(2))
		},
		"down at a restart": func(h *host, names *nameServer, start func()) {
			names.answer(0, address(2))
			h.resolveWith(names)
			start()
			h.isHealthy()
			names.silence()
			h.agent.Restart(h.lab.t)
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLab(t)
			other, _ := l.twoOfThree()
			h := l.host(1)
			arrange(h, l.nameServer(53), func() { h.start("--expect=3", "--join=raftlock.test") })
			h.leadsAndFollows(other)
		})
	}
}

func (h *host) startSidecar(server string) {
	h.start(append(h.lab.agents.Tenants.SidecarFlags("shop", server), "--key-file=")...)
}

func TestTenantFindsAMovedServerPastADeadNameServer(t *testing.T) {
	l := newLab(t)
	server, h, names := l.host(1), l.host(2), l.nameServer(53)
	server.start(append(l.agents.Tenants.ServerFlags(""), "--expect=1")...)
	names.answer(0, server.address)
	h.resolveWith(l.nameServer(54), names)
	h.startSidecar("raftlock.test")
	h.grants()
	server.agent.Kill()
	server.move(11)
	names.answer(0, server.address)
	server.agent.Flags = append(server.agent.Flags, "--bind", server.address)
	server.agent.Restart(t)
	h.until("a read", func(ctx context.Context) error {
		_, err := h.agent.Client.Get(ctx, "job")
		return err
	})
	h.grants()
}

func TestTenantNamesADeadNameServer(t *testing.T) {
	l := newLab(t)
	h := l.host(1)
	h.resolveWith(l.nameServer(53))
	h.startSidecar("raftlock.test")
	h.says("cannot resolve a name in --join")
}

// dropFirstSYN makes the host ignore the first packet of each connection, as some defences against floods do.
func (h *host) dropFirstSYN() {
	h.sh(`nft 'table ip wall {
		set seen { type ipv4_addr . inet_service; flags dynamic, timeout; timeout 5s; }
		chain inward {
			type filter hook input priority 0
			tcp flags == syn ip saddr . tcp sport @seen accept
			tcp flags == syn add @seen { ip saddr . tcp sport } drop
		}
	}'`)
}

func TestEveryConnectionNeedsARetransmission(t *testing.T) {
	l := newLab(t)
	voters, sidecar := []*host{l.host(1), l.host(2), l.host(3)}, l.host(4)
	for _, h := range voters {
		h.dropFirstSYN()
		h.start(append(l.agents.Tenants.ServerFlags(""), "--expect=3", "--join", voters[0].address)...)
	}
	sidecar.startSidecar(voters[0].address)
	voters[0].leadsAndFollows(voters[1])
	sidecar.grants()
}
