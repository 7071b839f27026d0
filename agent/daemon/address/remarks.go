package address

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"

	"github.com/raftlock/raftlock/internal/finding"
	"github.com/raftlock/raftlock/internal/typed"
)

// Remarks returns warnings about Bind and Advertise. They are not errors: a proxy can make loopback
// work, and settings may be checked before the network is up, or on another host.
func (s Settings) Remarks() (remarks []error) {
	switch bind, err := s.Resolve(); {
	case errors.Is(err, ErrNoMatch):
		remarks = append(remarks, fmt.Errorf("%w: a starting agent waits %.0f s for one, and then exits", err, addressWait.Seconds()))
	case err == nil && !s.followsHost() && hostLacks(bind):
		remarks = append(remarks, typed.About("--bind", errors.New(NotOwn(s.Bind))))
	}
	if remark := finding.Sentence(s.LoopbackRemark()); remark != "" {
		flag := "--advertise"
		if bind, advertised := s.addresses(); bind.IsLoopback() && advertised.IsLoopback() {
			flag = "--bind"
		}
		remarks = append(remarks, typed.About(flag, errors.New(remark)))
	}
	return remarks
}

// NotOwn says what to do about a --bind that this host does not have.
func NotOwn(bind string) string {
	return "--bind " + bind + " is not an address of this host: if the address has changed, give the new one, or an interface or subnet. " +
		"The outer address of a NAT belongs in --advertise"
}

// LoopbackRemark returns a finding if the settings expect other hosts, but a loopback address keeps them out.
func (s Settings) LoopbackRemark() *finding.Finding {
	bind, advertised := s.addresses()
	remote := slices.IndexFunc(s.Join, mayBeRemote)
	switch {
	case bind.IsLoopback() && !advertised.IsLoopback():
		return finding.LoopbackBehindAdvertise.New(finding.Values{"advertised": advertised, "address": bind})
	case remote < 0 || !advertised.IsLoopback():
		return nil
	case bind.IsLoopback():
		return finding.LoopbackBind.New(finding.Values{"address": s.Bind, "target": s.Join[remote]})
	}
	return finding.LoopbackAdvertise.New(finding.Values{"address": advertised, "target": s.Join[remote]})
}

// OuterRemark returns a finding if Advertise is not an address of this host.
func (s Settings) OuterRemark() *finding.Finding {
	if bind, advertised := s.addresses(); advertised == bind || !hostLacks(advertised) {
		return nil
	}
	return finding.OuterAddress.New(finding.Values{"address": s.Advertise})
}

// mayBeRemote reports whether a join target may be another host. It asks no name server, so that a start
// never waits for one.
func mayBeRemote(target string) bool {
	host, _, err := net.SplitHostPort(target)
	if err != nil {
		host = strings.Trim(target, "[]")
	}
	if ip, err := netip.ParseAddr(host); err == nil {
		return !ip.IsLoopback()
	}
	own, _ := os.Hostname() // without one, only localhost is known to be this host
	return !strings.EqualFold(host, "localhost") && !strings.EqualFold(host, own)
}
