package gossip

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/raftlock/raftlock/internal/finding"
)

const (
	// resolveTimeout ends a lookup that hangs. It must leave the system's resolver time for its own
	// retries, which by default are two rounds over up to three name servers, with 5 s for each.
	resolveTimeout = time.Minute
	// addressesMax is how many addresses of one name are used.
	addressesMax = 16
)

// LookupProblem names a join target whose latest lookup has failed. It returns nil if there is none.
func (p *Pool) LookupProblem() *finding.Finding {
	for _, t := range p.targets {
		if err, _ := p.lookupErrors.Load(t.host); err != nil {
			return finding.Unresolved.New(finding.Values{"error": err})
		}
	}
	return nil
}

// lookup returns the addresses of a name. It must stop when ctx ends.
type lookup func(ctx context.Context, host string) ([]netip.Addr, error)

func lookupHost(ctx context.Context, host string) ([]netip.Addr, error) {
	return net.DefaultResolver.LookupNetIP(ctx, "ip", host)
}

// resolve returns between one and addressesMax addresses, or an error.
func (p *Pool) resolve(ctx context.Context, host string) ([]netip.Addr, error) {
	if ip, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{ip.Unmap()}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	found, err := p.lookup(ctx, host)
	p.lookupErrors.Store(host, err)
	if err != nil {
		return nil, fmt.Errorf("look up %s: %w", host, err)
	}
	if len(found) == 0 {
		return nil, fmt.Errorf("look up %s: the name has no IP address", host)
	}
	found = found[:min(len(found), addressesMax)]
	for i, ip := range found {
		found[i] = ip.Unmap().WithZone("")
	}
	return found, nil
}
