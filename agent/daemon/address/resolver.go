package address

import (
	"context"
	"math/rand/v2"
	"net"
	"sync"
	"time"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/internal/mtu"
)

// freshAnswerWait is how long a lookup may hold up the logins that could use an earlier answer.
const freshAnswerWait = time.Second

// Resolver finds the servers' IP addresses for a tenant's sidecar. An outage of DNS must not cost locks at
// a failover, so it falls back on the last answer. A slow lookup goes on meanwhile, for as long as the
// system's resolver retries. Otherwise a dead first name server would hide new addresses for ever.
type Resolver struct {
	lookup  func(ctx context.Context, host string) ([]string, error)
	connect link.DialFunc
	// life is cancelled by Close, which ends the lookups.
	life    context.Context
	end     context.CancelFunc
	lookups sync.WaitGroup

	mu      sync.Mutex // guards the maps, whose keys are host names
	last    map[string][]string
	running map[string]*hostLookup
}

// A hostLookup is shared by all who need a name while it runs.
type hostLookup struct {
	began time.Time
	done  chan struct{} // closed when the rest is set
	ips   []string
	err   error
}

// NewResolver returns a Resolver that asks the system's. The caller must close it.
func NewResolver() *Resolver { return newResolver(lookupWith(net.DefaultResolver)) }

func newResolver(lookup func(context.Context, string) ([]string, error)) *Resolver {
	r := &Resolver{lookup: lookup, last: make(map[string][]string), running: make(map[string]*hostLookup)}
	r.connect = link.WithConnectTimeout(func(ctx context.Context, address string) (net.Conn, error) {
		return mtu.Dial(ctx, net.Dialer{KeepAlive: -1}, address) // the link's own pings replace TCP's
	})
	r.life, r.end = context.WithCancel(context.Background())
	return r
}

// lookupWith returns a lookup that ends with its context. LookupHost would wait for a silent name server.
func lookupWith(system *net.Resolver) func(context.Context, string) ([]string, error) {
	return func(ctx context.Context, host string) (ips []string, err error) {
		found, err := system.LookupIPAddr(ctx, host)
		for _, ip := range found {
			ips = append(ips, ip.String())
		}
		return ips, err
	}
}

// Close ends the lookups and waits for them. All other calls must have returned.
func (r *Resolver) Close() {
	r.end()
	r.lookups.Wait()
}

func (r *Resolver) resolve(ctx context.Context, host string) ([]string, error) {
	if net.ParseIP(host) != nil {
		return []string{host}, nil
	}
	l, last := r.begin(host)
	var late <-chan time.Time
	if last != nil {
		late = time.After(freshAnswerWait - time.Since(l.began))
	}
	select {
	case <-l.done:
		if l.err == nil || last == nil {
			return l.ips, l.err
		}
	case <-late:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	return last, nil
}

// begin starts a lookup of host unless one is running. It returns that lookup, and the last answer.
func (r *Resolver) begin(host string) (_ *hostLookup, last []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.running[host] == nil {
		l := &hostLookup{began: time.Now(), done: make(chan struct{})}
		r.running[host] = l
		r.lookups.Go(func() { r.complete(host, l) })
	}
	return r.running[host], r.last[host]
}

func (r *Resolver) complete(host string, l *hostLookup) {
	defer close(l.done)
	l.ips, l.err = r.lookup(r.life, host)
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.running, host)
	if l.err == nil {
		r.last[host] = l.ips
	}
}

// Dial connects to one of a host's IP addresses. It tries them in random order, so that a
// server that is cut off does not get every attempt.
func (r *Resolver) Dial(ctx context.Context, address string) (conn net.Conn, err error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	ips, err := r.resolve(ctx, host)
	for _, i := range rand.Perm(len(ips)) {
		if conn, err = r.connect(ctx, net.JoinHostPort(ips[i], port)); err == nil {
			break
		}
	}
	return conn, err
}
