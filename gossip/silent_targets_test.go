package gossip

import (
	"context"
	"net"
	"net/netip"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

func TestSilentTargets(t *testing.T) {
	connect := func(errno syscall.Errno) error {
		return &net.OpError{Op: "dial", Err: os.NewSyscallError("connect", errno)}
	}
	refused := connect(syscall.ECONNREFUSED)
	for name, c := range map[string]struct {
		lookup error
		dials  map[string]error
		silent bool
	}{
		"joined":                 {dials: map[string]error{"10.0.0.2": nil}},
		"refused":                {dials: map[string]error{"10.0.0.2": refused}},
		"another key":            {dials: map[string]error{"10.0.0.2": errForeign}},
		"localhost without IPv6": {dials: map[string]error{"::1": connect(syscall.EADDRNOTAVAIL)}},
		"unknown name":           {lookup: &net.DNSError{IsNotFound: true}},

		"timeout":             {silent: true, dials: map[string]error{"10.0.0.2": context.DeadlineExceeded}},
		"no route":            {silent: true, dials: map[string]error{"10.0.0.2": connect(syscall.EHOSTUNREACH)}},
		"network unreachable": {silent: true, dials: map[string]error{"10.0.0.2": connect(syscall.ENETUNREACH)}},
		"frozen local agent":  {silent: true, dials: map[string]error{"127.0.0.2": context.DeadlineExceeded}},
		"one of two hosts":    {silent: true, dials: map[string]error{"10.0.0.2": context.DeadlineExceeded, "10.0.0.3": refused}},
		"name server is mute": {silent: true, lookup: &net.DNSError{IsTimeout: true}},
		"name server is off":  {silent: true, lookup: &net.DNSError{UnwrapErr: refused}},
		"name server fails":   {silent: true, lookup: &net.DNSError{IsTemporary: true}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cfg := DefaultConfig()
				cfg.Name, cfg.Incarnation, cfg.Bind, cfg.PeerAddress = "a", 42, "10.0.0.1", "10.0.0.1:7950"
				cfg.Join, cfg.Log, cfg.ErrForeign = []string{"seed.example"}, new(journal).logger(), errForeign
				pool, err := New(cfg)
				if err != nil {
					t.Fatal(err)
				}
				var repaired atomic.Bool
				pool.lookup = func(context.Context, string) (found []netip.Addr, err error) {
					if repaired.Load() {
						return []netip.Addr{netip.MustParseAddr("10.0.0.9")}, nil
					}
					for ip := range c.dials {
						found = append(found, netip.MustParseAddr(ip))
					}
					return found, c.lookup
				}
				go newJoiner(pool, func(address string) error { return c.dials[at(address).Addr().String()] }).run(t.Context())
				for range 10 { // the addresses are dialled in random order
					time.Sleep(time.Second)
					if got := strings.Join(pool.SilentTargets(), ", "); strings.HasPrefix(got, "seed.example (") != c.silent {
						t.Fatalf("the silent targets are %q", got)
					}
				}
				repaired.Store(true)
				time.Sleep(2 * time.Second)
				if got := pool.SilentTargets(); len(got) > 0 {
					t.Errorf("still silent after an answer: %q", got)
				}
			})
		})
	}
}
