package daemon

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
		hosts := &resolver{lookup: func(ctx context.Context, _ string) ([]string, error) {
			if hangs {
				<-ctx.Done()
				return nil, &net.DNSError{}
			}
			return []string{"127.0.0.2"}, nil
		}}
		for _, hangs = range []bool{false, true} {
			began := time.Now()
			if ips, err := hosts.resolve(t.Context(), "locks"); err != nil || len(ips) != 1 || time.Since(began) > time.Second {
				t.Errorf("got %q, %v after %v", ips, err, time.Since(began))
			}
		}
	})
}
