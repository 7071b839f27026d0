package daemon

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/raftlock/raftlock/api/finding"
	"github.com/raftlock/raftlock/internal/chore"
)

// ErrNewAddress is returned by Run when the interface or subnet of Options.Bind has got another address.
// Gossip and Raft cannot change their address while they run, so the caller must start the agent again.
var ErrNewAddress = errors.New("the agent must start again to use this host's new address")

const (
	// addressWait is how long a start waits for an address. It is below systemd's default start timeout of 90 s.
	addressWait = time.Minute
	// addressRetryInterval is the interval between checks while a start waits, and addressCheckInterval afterwards.
	addressRetryInterval = 250 * time.Millisecond
	addressCheckInterval = 2 * time.Second
)

// bindFollowsHost reports whether Bind names an interface or a subnet. A tenant's sidecar ignores Bind.
func (o Options) bindFollowsHost() bool {
	_, err := netip.ParseAddr(o.Bind)
	return err != nil && o.Role != RoleTenant
}

// AwaitAddress gives the interface or subnet of Bind some time to get its address, as from DHCP. It returns
// early if ctx ends. If there is still no address, Open says so.
func (o Options) AwaitAddress(ctx context.Context) {
	pending := func() bool {
		ip, err := o.resolveBind()
		return errors.Is(err, errNoAddress) || err == nil && hostLacks(ip)
	}
	if !o.bindFollowsHost() || !pending() {
		return
	}
	o.Log.Warn("waiting for an address that matches --bind", "bind", o.Bind, "timeout", addressWait)
	for began := time.Now(); pending() && time.Since(began) < addressWait; {
		select {
		case <-time.After(addressRetryInterval):
		case <-ctx.Done():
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

// chooseAddress replaces an interface or subnet in d.opt.Bind by its address.
func (d *Daemon) chooseAddress() error {
	if !d.opt.bindFollowsHost() {
		return nil
	}
	ip, err := d.opt.resolveBind()
	if err != nil {
		return err
	}
	d.follows, d.opt.Bind = d.opt.Bind, ip.String()
	return nil
}

// watchAddress notices when this host loses the agent's address, or gets its former one back. If the settings
// lead to another one, it returns ErrNewAddress. Otherwise the agent runs on, because its outgoing connections
// still serve its applications.
func (d *Daemon) watchAddress(ctx context.Context) error {
	bind, _ := d.opt.addresses()
	if bind.IsLoopback() {
		<-ctx.Done()
		return nil
	}
	return d.followAddress(ctx, candidatesFor)
}

// followAddress is the loop of watchAddress. list returns the host's addresses that match an interface or subnet.
func (d *Daemon) followAddress(ctx context.Context, list func(bind string) ([]netip.Addr, error)) error {
	bind, advertised := d.opt.addresses()
	advertisesOwn := !hostLacks(advertised) // and not that of a NAT
	former, left := d.opt.formerAddress()
	choice := addressChoice{follows: d.follows, list: list, current: bind, former: former}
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
			d.removeAddressFile(formerAddressFile)
		case <-chore.After(addressCheckInterval):
		}
		wasLost := choice.lost
		next, ifLost := choice.next()
		if choice.lost != wasLost {
			d.markAddressLost(choice.lost)
		}
		var lost *finding.Finding
		switch {
		case next != bind:
			if next == choice.former {
				d.saveAddressFile(addressFile, next.String()) // the next start may find formerAddressFile too old
			}
			return fmt.Errorf("%w: --bind %s was %s, and is now %s", ErrNewAddress, d.follows, bind, next)
		case hostLacks(bind):
			lost = ifLost
		case advertised != bind && advertisesOwn && hostLacks(advertised):
			lost = finding.AdvertisedLost.New(advertised)
		}
		if lost != nil && !finding.AddressLost.In(d.problems.List()) {
			d.log.Error("this host has lost the agent's address", "reason", finding.Sentence(lost))
		}
		d.problems.Set(finding.AddressLost, lost)
	}
}

// addressChoice decides whether a running agent moves to another address.
type addressChoice struct {
	follows string // see Daemon.follows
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
		return c.current, finding.AddressLost.New(c.current)
	}
	candidates, err := c.list(c.follows)
	if err != nil {
		return c.current, finding.AddressUnknown.New(c.current, err)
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
		return c.current, finding.AddressUnknown.New(c.current, err)
	case slices.Contains(c.beside, next):
		return c.current, finding.AddressFloats.New(c.current, next)
	case !hostLacks(next):
		return next, nil
	}
	return c.current, finding.AddressAwaited.New(c.current, c.follows)
}

// addresses returns the address on which the agent listens, and the one that it tells other agents.
// One that cannot be determined is the zero value.
func (o Options) addresses() (bind, advertised netip.Addr) {
	bind, _ = o.resolveBind()
	advertised, _ = netip.ParseAddr(o.Advertise)
	return bind, cmp.Or(advertised, bind)
}
