//go:build linux

package network

import (
	"context"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// addInterface adds an interface that leads to no other host, like Docker's bridge.
func (h *host) addInterface(name, address string) {
	h.sh("ip link add %[1]s up type bridge; ip address add %[2]s dev %[1]s", name, address)
}

// move gives the host another address, as DHCP does.
func (h *host) move(n int) {
	h.address = address(n)
	h.sh("ip -4 address flush dev eth0; ip address add %s/24 dev eth0", h.address)
}

func (h *host) logs(text string) {
	h.lab.t.Helper()
	h.until("a line in the log", func(context.Context) error { return contains(h.agent.Log(), text) })
}

// sees waits until this host's status lists a live agent at a peer address.
func (h *host) sees(address string) {
	h.lab.t.Helper()
	h.agent.Await(h.lab.t, "an agent at "+address, func(s raftlock.Status) bool {
		return slices.ContainsFunc(s.Nodes, func(n raftlock.Node) bool { return n.Alive && n.Address == address })
	})
}

// blamesOnly waits until the status names a cause, and checks that it suggests no other.
func (h *host) blamesOnly(cause string) {
	h.lab.t.Helper()
	problems := h.says(cause)
	for _, wrong := range []string{"firewall", "UDP", "check that --join"} {
		if strings.Contains(problems, wrong) {
			h.lab.t.Errorf("the status of %s also says %q: %s", h.name, wrong, problems)
		}
	}
}

// The hosts have several interfaces, and their default route leads elsewhere.
func TestOneSettingsFile(t *testing.T) {
	l := newLab(t)
	settings := filepath.Join(l.agents.Dir, "sidecar.yaml")
	must(t, os.WriteFile(settings, []byte("bind: 10.77.0.0/16\nkey-file: cluster.key\njoin: [raftlock.test]\nexpect: 3\ninitial: [host1, host2, host3]\njoin-only: false\n"), 0o600))
	names := l.nameServer(53)
	names.answer(0, address(1), address(2), address(3))
	hosts := []*host{l.host(1), l.host(2), l.host(3)}
	for _, h := range hosts {
		h.addInterface("docker0", "10.1.0.1/16")
		h.sh("ip route add default via 10.1.0.2")
		h.resolveWith(names)
		h.install()
		h.agent.Launcher = append(h.launcher(), "unshare", "--uts", "sh", "-ec", `echo $0 > /proc/sys/kernel/hostname; exec "$@"`, h.name)
		// The lab's hosts share one file system, so only the paths differ.
		h.agent.Flags = []string{"--config", settings, "--data-dir", filepath.Join(l.agents.Dir, h.name), "--socket", h.agent.Socket, "--admin-socket", h.agent.AdminSocket}
		must(t, h.agent.Start(t.Context()))
	}
	hosts[0].leadsAndFollows(hosts[1])
}

// The address comes after the agent's start, and is unusable while the kernel looks for duplicates.
func TestLateIPv6Address(t *testing.T) {
	l := newLab(t)
	hosts := []*host{l.host(1), l.host(2), l.host(3)}
	for i, other := range hosts[1:] {
		other.sh("ip address add fd77::%d/64 dev eth0 nodad", i+2)
		other.start("--expect=3", "--bind=fd77::/64", "--join=fd77::2")
	}
	h := hosts[0]
	h.sh("ip -4 address flush dev eth0")
	h.install("--expect=3", "--bind=fd77::/64", "--join=fd77::2")
	started := make(chan error, 1)
	go func() { started <- h.agent.Start(t.Context()) }()
	h.logs("waiting for an address")
	h.sh("ip address add fd77::1/64 dev eth0")
	must(t, <-started)
	hosts[1].sees("[fd77::1]:7950")
	h.leadsAndFollows(hosts[1])
}

func TestAgentFollowsItsInterface(t *testing.T) {
	l := newLab(t)
	other, _ := l.twoOfThree()
	h := l.host(1)
	h.start("--expect=3", "--bind=eth0", "--join", other.address)
	other.lead()
	held := h.lock("job")
	h.move(11)
	other.sees(h.address + ":7950")
	h.leadsAndFollows(other)
	must(t, held.Unlock(t.Context())) // this fails for a lost lock
}

// Under systemd the agent exits, and leaves the restart to it. The test plays systemd.
func TestLeaderFollowsItsSubnetUnderSystemd(t *testing.T) {
	l := newLab(t)
	other, _ := l.twoOfThree()
	notify, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: filepath.Join(l.agents.Dir, "notify")})
	must(t, err)
	var reader sync.WaitGroup
	defer reader.Wait()
	defer notify.Close()
	reader.Go(func() { _, _ = io.Copy(io.Discard, notify) })
	h := l.host(1)
	h.install("--expect=3", "--bind=10.77.0.0/24", "--join", other.address)
	h.agent.Launcher = append(h.launcher(), "env", "NOTIFY_SOCKET="+notify.LocalAddr().String())
	must(t, h.agent.Start(t.Context()))
	h.lead()
	held := h.lock("job")
	h.move(11)
	h.logs("was 10.77.0.1, and is now 10.77.0.11")
	time.Sleep(2 * time.Second) // the unit's RestartSec
	if strings.Contains(h.agent.Log(), "restarting the agent") {
		t.Error("the agent has restarted itself, and so has lost its connection to systemd")
	}
	h.agent.Restart(t)
	h.leadsAndFollows(other)
	must(t, held.Unlock(t.Context()))
}

func TestOnlyVoterBetweenTwoLeases(t *testing.T) {
	h := newLab(t).host(1)
	h.sh("ip address add fd77::1/64 dev eth0 nodad")
	h.start("--expect=1", "--bind=eth0")
	held := h.lock("job")
	h.sh("ip -4 address flush dev eth0")
	h.blamesOnly("no longer has the address 10.77.0.1")
	h.grants()
	h.move(11)
	h.sees(h.address + ":7950")
	h.isHealthy()
	must(t, held.Unlock(t.Context()))
}

func TestFixedAddressChanges(t *testing.T) {
	t.Parallel()
	for _, flag := range []string{"--bind", "--advertise"} {
		t.Run(flag, func(t *testing.T) {
			l := newLab(t)
			other, _ := l.twoOfThree()
			h := l.host(1)
			h.start("--expect=3", "--bind=0.0.0.0", flag, h.address, "--join", other.address)
			map[string]*host{"--bind": h, "--advertise": other}[flag].lead()
			held := h.lock("job")
			h.move(11)
			h.blamesOnly("no longer has the address 10.77.0.1")
			h.says(flag)
			h.grants()
			h.agent.Flags = append(h.agent.Flags, flag, h.address)
			h.agent.Restart(t)
			h.leadsAndFollows(other)
			must(t, held.Unlock(t.Context()))
		})
	}
}

func TestTwoVotersSwapAddresses(t *testing.T) {
	l := newLab(t)
	a, b, third := l.host(1), l.host(2), l.host(3)
	for _, h := range []*host{third, a, b} {
		h.start("--expect=3", "--bind=eth0", "--join", third.address)
	}
	a.lead()
	held := b.lock("job")
	a.move(2)
	b.move(1)
	a.logs("is now 10.77.0.2")
	b.logs("is now 10.77.0.1")
	a.leadsAndFollows(b)
	third.agent.Kill() // now both votes are needed
	a.grants()
	must(t, held.Unlock(t.Context()))
}

// The agent tells the leader from itself by its server id. Its status names the lost address, and the cure works.
func TestLeaderGetsTheFixedAddressOfAnother(t *testing.T) {
	l := newLab(t)
	h, leader := l.host(1), l.host(2)
	leader.start("--expect=1", "--bind=eth0")
	h.start("--role=forwarder", "--join", leader.address)
	h.grants()
	h.move(11)
	leader.move(1)
	leader.logs("is now 10.77.0.1")
	leader.grants()
	h.grants()
	h.blamesOnly("no longer has the address 10.77.0.1")
	h.agent.Flags = append(h.agent.Flags, "--bind=eth0", "--join", leader.address)
	h.agent.Restart(t)
	h.grants()
	h.isHealthy()
}

// The host is set up as for keepalived.
func TestAgentRestartsBesideAFloatingAddress(t *testing.T) {
	for _, bind := range []string{"eth0", "10.77.0.0/24"} {
		t.Run(bind, func(t *testing.T) {
			h := newLab(t).host(5)
			h.start("--expect=1", "--bind="+bind)
			h.grants()
			h.sh("ip address add 10.77.0.2/32 dev eth0; ip address add 10.77.0.200/32 dev eth0")
			h.agent.Restart(t)
			h.grants()
			h.sees(h.address + ":7950")
		})
	}
}

func TestAgentStaysOffAFloatingAddress(t *testing.T) {
	h := newLab(t).host(1)
	h.sh("echo 1 > /proc/sys/net/ipv4/ip_nonlocal_bind")
	h.start("--expect=1", "--bind=eth0")
	// The status shows when the agent has looked at the addresses.
	h.sh("ip address delete 10.77.0.1/24 dev eth0")
	h.says("no longer has the address")
	h.sh("ip address add 10.77.0.1/24 dev eth0; ip address add 10.77.0.100/32 dev eth0")
	h.isHealthy()
	time.Sleep(5 * time.Second) // two more looks, in case the last fell between the two addresses
	h.sh("ip address delete 10.77.0.1/24 dev eth0")
	h.says("10.77.0.100, which may be a floating address")
}

// At a start, the host has only a floating address. Its own comes later.
func TestAgentReturnsFromAFloatingAddress(t *testing.T) {
	h := newLab(t).host(5)
	h.start("--expect=1", "--bind=eth0")
	h.grants()
	h.agent.Kill()
	h.sh("ip address add 10.77.0.2/32 dev eth0; ip address delete 10.77.0.5/24 dev eth0")
	must(t, h.agent.Start(t.Context()))
	h.sees("10.77.0.2:7950")
	h.sh("ip address add 10.77.0.5/24 dev eth0")
	h.logs("was 10.77.0.2, and is now 10.77.0.5")
	h.sees("10.77.0.5:7950")
	h.agent.Restart(t)
	h.sees("10.77.0.5:7950")
	h.grants()
}

// The host is renumbered, and its old address becomes the floating one.
func TestAgentDoesNotReturnToAnAddressThatItSawGo(t *testing.T) {
	h := newLab(t).host(1)
	h.start("--expect=1", "--bind=eth0")
	h.grants()
	h.move(11)
	h.sees("10.77.0.11:7950")
	h.sh("ip address add 10.77.0.1/32 dev eth0")
	h.agent.Restart(t)
	h.sees("10.77.0.11:7950")
	h.grants()
}

func TestStatusNamesAStaleAdvertise(t *testing.T) {
	l := newLab(t)
	h, other := l.host(1), l.host(2)
	other.start("--expect=1")
	other.grants()
	h.start("--expect=3", "--advertise", address(9), "--join", other.address)
	h.says("--advertise 10.77.0.9 is not an address of this host")
}

func TestStatusNamesLoopback(t *testing.T) {
	l := newLab(t)
	h, other := l.host(1), l.host(2)
	other.start("--expect=3")
	h.start("--expect=3", "--bind=127.0.1.1", "--join", other.address)
	h.blamesOnly("--bind 127.0.1.1 is a loopback address")
	other.blamesOnly("host1 has the loopback address 127.0.1.1")
}

func TestStatusNamesAdvertiseWithoutBind(t *testing.T) {
	l := newLab(t)
	h, other := l.host(1), l.host(2)
	other.start("--expect=1")
	other.grants()
	h.start("--expect=3", "--bind=127.0.0.1", "--advertise", h.address, "--join", other.address)
	h.grants()
	h.blamesOnly("because --bind is the loopback address 127.0.0.1")
}

func TestConfigCheck(t *testing.T) {
	h := newLab(t).host(1)
	h.addInterface("eth1", "10.1.0.1/24")
	h.sh("ip address add 10.1.0.2/24 dev eth1")
	h.addInterface("eth2", "fe80::1/64")
	h.install("--expect=1")
	for _, c := range []struct {
		flags, says string
		refused     bool
	}{
		{flags: "--bind=eth0"},
		{flags: "--bind=10.77.0.0/24"},
		{flags: "--bind=eth0 --advertise=192.0.2.1"},
		{flags: "--bind=127.0.0.2 --join=127.0.0.3:7946,localhost,[::1]"},
		{flags: "--bind=127.0.1.1 --join=10.77.0.2", says: "--bind 127.0.1.1 is a loopback address"},
		{flags: "--bind=::1 --join=raftlock.test:7946", says: "--bind ::1 is a loopback address"},
		{flags: "--bind=lo --join=10.77.0.2", says: "--bind lo is a loopback address"},
		{flags: "--bind=0.0.0.0 --advertise=127.0.1.1 --join=10.77.0.2", says: "--advertise 127.0.1.1 is a loopback address"},
		{flags: "--bind=127.0.0.1 --advertise=10.77.0.1", says: "--bind is the loopback address"},
		{flags: "--bind=10.77.0.9", says: "is not an address of this host"},
		{flags: "--bind=eth2", says: "for IPv6, give a subnet"},
		{flags: "--bind=10.9.0.0/16", says: "matches no address"},
		{flags: "--bind=10.9.0.0/16 --key-file=", says: "need a key", refused: true},
		{flags: "--bind=eth0 --key-file=", says: "need a key", refused: true},
		{flags: "--bind=eth1", says: "[10.1.0.1 10.1.0.2]", refused: true},
		{flags: "--bind=10.0.0.0/8", says: "is ambiguous", refused: true},
		{flags: "--bind=eth9", says: "eth0, eth1, eth2", refused: true},
		{flags: "--bind=fe80::1%eth2", says: "is link-local", refused: true},
		{flags: "--bind=fe80::/64", says: "is link-local", refused: true},
	} {
		out, err := h.run(slices.Concat([]string{filepath.Join(bin, "raftlock-sidecar"), "config", "check"}, h.agent.Flags, strings.Fields(c.flags))...)
		if (err != nil) != c.refused || !strings.Contains(out, c.says) || c.says == "" && strings.Contains(out, "--bind") {
			t.Errorf("%s: want %q, got %v:\n%s", c.flags, c.says, err, out)
		}
	}
}

func TestAnotherClusterReusesAnAddress(t *testing.T) {
	l := newLab(t)
	h, stranger := l.host(1), l.host(2)
	h.start("--expect=1", "--join", stranger.address)
	h.grants()
	key := filepath.Join(l.agents.Dir, "other.key")
	stranger.sh("umask 077; '%s/raftlock-sidecar' key new > '%s'", bin, key)
	stranger.start("--expect=1", "--key-file", key)
	for _, x := range []*host{h, stranger} {
		x.logs("if another cluster has reused an address, keep the keys apart")
		x.grants()
	}
}
