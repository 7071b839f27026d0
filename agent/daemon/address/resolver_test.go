package address

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

func TestASidecarFindsTheServersWhileDNSHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hangs := false
		hosts := newResolver(func(ctx context.Context, _ string) ([]string, error) {
			if hangs {
				<-ctx.Done()
				return nil, &net.DNSError{}
			}
			return []string{"127.0.0.2"}, nil
		})
		defer hosts.Close()
		for _, hangs = range []bool{false, true} {
			began := time.Now()
			if ips, err := hosts.resolve(t.Context(), "locks"); err != nil || len(ips) != 1 || time.Since(began) > time.Second {
				t.Errorf("got %q, %v after %v", ips, err, time.Since(began))
			}
		}
	})
}

func TestASidecarLearnsNewAddressesFromSlowDNS(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const delay = 5 * time.Second
		answers := []string{"127.0.0.2", "127.0.0.3"}
		hosts := newResolver(func(ctx context.Context, _ string) (ips []string, err error) {
			select {
			case <-time.After(delay):
				ips, answers = answers[:1], answers[1:]
			case <-ctx.Done():
			}
			return ips, ctx.Err()
		})
		defer hosts.Close()
		expect := func(ip string, after time.Duration) {
			t.Helper()
			began := time.Now()
			if ips, err := hosts.resolve(t.Context(), "locks"); err != nil || ips[0] != ip || time.Since(began) != after {
				t.Errorf("got %q, %v after %v, want %s after %v", ips, err, time.Since(began), ip, after)
			}
		}
		expect("127.0.0.2", delay)
		expect("127.0.0.2", freshAnswerWait)
		expect("127.0.0.2", 0) // the same lookup is still running
		time.Sleep(delay)
		expect("127.0.0.3", freshAnswerWait)
	})
}

func TestASidecarStopsWhileDNSIsSilent(t *testing.T) {
	asked, silent := make(chan struct{}, 1), make(chan struct{})
	defer close(silent)
	hosts := newResolver(lookupWith(&net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		select {
		case asked <- struct{}{}:
		default:
		}
		<-silent
		return nil, net.ErrClosed
	}}))
	hosts.begin("raftlock.test.")
	<-asked
	hosts.Close() // this would hang
}
