package daemon

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"

	"github.com/raftlock/raftlock/api/finding"
	"github.com/raftlock/raftlock/internal/typed"
)

// addressRemarks returns warnings about Bind and Advertise. They are not errors: a proxy can make loopback
// work, and settings may be checked before the network is up, or on another host.
func (o Options) addressRemarks() (remarks []error) {
	if o.Dev || o.Role == RoleTenant {
		return nil
	}
	switch bind, err := o.resolveBind(); {
	case errors.Is(err, errNoAddress):
		remarks = append(remarks, fmt.Errorf("%w: a starting agent waits %.0f s for one, and then exits", err, addressWait.Seconds()))
	case err == nil && !o.bindFollowsHost() && hostLacks(bind):
		remarks = append(remarks, typed.About("--bind", errors.New(notOwnAddress(o.Bind))))
	}
	if remark := finding.Sentence(o.loopbackRemark()); remark != "" {
		flag := "--advertise"
		if bind, advertised := o.addresses(); bind.IsLoopback() && advertised.IsLoopback() {
			flag = "--bind"
		}
		remarks = append(remarks, typed.About(flag, errors.New(remark)))
	}
	return remarks
}

func notOwnAddress(bind string) string {
	return "--bind " + bind + " is not an address of this host: if the address has changed, give the new one, or an interface or subnet. " +
		"The outer address of a NAT belongs in --advertise"
}

// loopbackRemark returns a finding if the settings expect other hosts, but a loopback address keeps them out.
func (o Options) loopbackRemark() *finding.Finding {
	bind, advertised := o.addresses()
	remote := slices.IndexFunc(o.Join, mayBeRemote)
	switch {
	case bind.IsLoopback() && !advertised.IsLoopback():
		return finding.LoopbackBehindAdvertise.New(advertised, bind)
	case remote < 0 || !advertised.IsLoopback():
		return nil
	case bind.IsLoopback():
		return finding.LoopbackBind.New(o.Bind, o.Join[remote])
	}
	return finding.LoopbackAdvertise.New(advertised, o.Join[remote])
}

// outerRemark returns a finding if Advertise is not an address of this host.
func (o Options) outerRemark() *finding.Finding {
	if bind, advertised := o.addresses(); advertised == bind || !hostLacks(advertised) {
		return nil
	}
	return finding.OuterAddress.New(o.Advertise)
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
