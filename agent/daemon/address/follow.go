package address

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/raftlock/raftlock/agent/daemon/datadir"
	"github.com/raftlock/raftlock/internal/chore"
	"github.com/raftlock/raftlock/internal/finding"
	"github.com/raftlock/raftlock/internal/sleep"
)

// ErrChanged is returned by Follower.Run when the interface or subnet of Settings.Bind has got another address.
// Gossip and Raft cannot change their address while they run, so the caller must start the agent again.
var ErrChanged = errors.New("the agent must start again to use this host's new address")

const (
	// addressWait is how long a start waits for an address. It is below systemd's default start timeout of 90 s.
	addressWait = time.Minute
	// addressRetryInterval is the interval between checks while a start waits, and addressCheckInterval afterwards.
	addressRetryInterval = 250 * time.Millisecond
	addressCheckInterval = 2 * time.Second
)

// Await gives the interface or subnet of Bind some time to get its address, as from DHCP. It returns
// early if ctx ends. If there is still no address, NewFollower says so.
func (s Settings) Await(ctx context.Context, log *slog.Logger) {
	pending := func() bool {
		ip, err := s.Resolve()
		return errors.Is(err, ErrNoMatch) || err == nil && hostLacks(ip)
	}
	if !s.followsHost() || !pending() {
		return
	}
	log.Warn("waiting for an address that matches --bind", "bind", s.Bind, "timeout", addressWait)
	for began := time.Now(); pending() && time.Since(began) < addressWait; {
		if !sleep.For(ctx, addressRetryInterval) {
			return
		}
	}
}

// hostLacks reports whether ip is not a usable address of this host. A new IPv6 address is not, until the
// kernel has checked that no other host has it.
func hostLacks(ip netip.Addr) bool {
	if ip = ip.Unmap(); ip.IsGlobalUnicast() && bindsAnywhere(ip) {
		all, err := net.InterfaceAddrs()
		return err == nil && !slices.Contains(ipsOf(all), ip)
	}
	conn, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(ip, 0)))
	if err == nil {
		_ = conn.Close()
	}
	return errors.Is(err, syscall.EADDRNOTAVAIL)
}

// bindsAnywhere reports whether Linux lets programs listen on other hosts' addresses, as is usual beside keepalived.
func bindsAnywhere(ip netip.Addr) bool {
	family := "ipv4"
	if ip.Is6() {
		family = "ipv6"
	}
	setting, _ := os.ReadFile("/proc/sys/net/" + family + "/ip_nonlocal_bind") // other systems have no such setting
	return string(setting) == "1\n"
}

// Follower has the address of a running agent.
type Follower struct {
	settings Settings // Bind is an IP address
	// follows is the interface or subnet from which that was chosen, or "" if the settings had an address.
	follows  string
	data     *datadir.Dir
	problems *finding.Board
	log      *slog.Logger
}

// NewFollower chooses the address for this start. Call Remember before Run, which reports a lost address in problems.
func NewFollower(s Settings, problems *finding.Board, log *slog.Logger) (*Follower, error) {
	f := &Follower{settings: s, problems: problems, log: log}
	if s.followsHost() {
		ip, err := s.Resolve()
		if err != nil {
			return nil, err
		}
		f.follows, f.settings.Bind = s.Bind, ip.String()
	}
	return f, nil
}

// Bind returns the IP address on which the agent listens.
func (f *Follower) Bind() string { return f.settings.Bind }

// Run notices when this host loses the agent's address, or gets its former one back. If the settings
// lead to another one, it returns ErrChanged. Otherwise the agent runs on, because its outgoing connections
// still serve its applications.
func (f *Follower) Run(ctx context.Context) error {
	bind, _ := f.settings.addresses()
	if bind.IsLoopback() {
		<-ctx.Done()
		return nil
	}
	return f.followAddress(ctx, candidatesFor)
}

// followAddress is the loop of Run. list returns the host's addresses that match an interface or subnet.
func (f *Follower) followAddress(ctx context.Context, list func(bind string) ([]netip.Addr, error)) error {
	bind, advertised := f.settings.addresses()
	advertisesOwn := !hostLacks(advertised) // and not that of a NAT
	former, left := f.settings.formerAddress()
	choice := addressChoice{follows: f.follows, list: list, current: bind, former: former}
	var settled <-chan time.Time
	if former.IsValid() {
		settled = time.After(left) // not by the file's age, because the clock is often set soon after a boot
	}
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-settled:
			choice.former = netip.Addr{}
			f.removeAddressFile(formerAddressFile)
		case <-chore.After(addressCheckInterval):
		}
		wasLost := choice.lost
		next, ifLost := choice.next()
		if choice.lost != wasLost {
			f.markAddressLost(choice.lost)
		}
		var lost *finding.Finding
		switch {
		case next != bind:
			if next == choice.former {
				f.saveAddressFile(addressFile, next.String()) // the next start may find formerAddressFile too old
			}
			return fmt.Errorf("%w: --bind %s was %s, and is now %s", ErrChanged, f.follows, bind, next)
		case hostLacks(bind):
			lost = ifLost
		case advertised != bind && advertisesOwn && hostLacks(advertised):
			lost = finding.AdvertisedLost.New(finding.Values{"address": advertised})
		}
		if lost != nil && !finding.AddressLost.In(f.problems.List()) {
			f.log.Error("this host has lost the agent's address", "reason", finding.Sentence(lost))
		}
		f.problems.Set(finding.AddressLost, lost)
	}
}

// addressChoice decides whether a running agent moves to another address.
type addressChoice struct {
	follows string // see Follower.follows
	list    func(bind string) ([]netip.Addr, error)
	current netip.Addr
	former  netip.Addr // see addressReturnTimeout; the zero value if there is none
	// beside has the candidates that the host last had together with current. They may be floating addresses.
	beside []netip.Addr
	// lost is set from when the host has other candidates instead of current, until current is back. Having none
	// at all says nothing about current: the host may be shutting down.
	lost bool
}

// next returns the address that the agent should have now. If that is the current one, ifLost is the finding
// in case the host has lost it.
func (c *addressChoice) next() (_ netip.Addr, ifLost *finding.Finding) {
	if c.follows == "" {
		return c.current, finding.AddressLost.New(finding.Values{"address": c.current})
	}
	candidates, err := c.list(c.follows)
	if err != nil {
		return c.current, finding.AddressUnknown.New(finding.Values{"address": c.current, "error": err})
	}
	if len(candidates) > 0 {
		c.lost = !slices.Contains(candidates, c.current)
	}
	switch next, err := onlyAddress(c.follows, candidates); {
	case c.former != c.current && isUsable(c.former, candidates):
		return c.former, nil
	case slices.Contains(candidates, c.current):
		c.beside = candidates
	case err != nil:
		return c.current, finding.AddressUnknown.New(finding.Values{"address": c.current, "error": err})
	case slices.Contains(c.beside, next):
		return c.current, finding.AddressFloats.New(finding.Values{"address": c.current, "other": next})
	case !hostLacks(next):
		return next, nil
	}
	return c.current, finding.AddressAwaited.New(finding.Values{"address": c.current, "bind": c.follows})
}
