package processes

import (
	"context"
	"crypto/tls"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftlock/raftlock/agent/trust"
	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// While silent connections keep arriving at a port, real ones get through at their first dial, and the voter warns.
func TestCrowdOfSilentHandshakes(t *testing.T) {
	needs.Only(t, "idle")
	needs.Long(t)
	const descriptors, perSecond, lead, within = 1024, 1000, 3 * time.Second, time.Second
	requireFiles(t, 8*perSecond)
	tenantsPort := port{name: "tenants", number: devagent.TenantsPort[1:]}
	for _, p := range append(slices.Clip(provingPorts), tenantsPort) {
		t.Run(p.name, func(t *testing.T) {
			v := limitedVoterWithTenants(t, descriptors)
			floodSilently(t, v.at(p), perSecond)
			pass(lead)
			var slowest time.Duration
			for range 10 {
				ctx, cancel := context.WithTimeout(t.Context(), within)
				defer cancel()
				began := time.Now()
				if p == tenantsPort {
					dialer := tls.Dialer{Config: &tls.Config{InsecureSkipVerify: true}}
					conn, err := dialer.DialContext(ctx, "tcp", v.at(p))
					must(t, err)
					_ = conn.Close()
				} else {
					must(t, v.ask(ctx, p, &farConn{to: v.at(p), beforeConnect: func() {}}))
				}
				slowest = max(slowest, time.Since(began))
				pass(200 * time.Millisecond)
			}
			figure(t, "the slowest of ten handshakes took %s", round(slowest))
			if n := strings.Count(v.Log(), "too many connections stall in their handshake"); n != 1 {
				t.Errorf("the voter has warned %d times, want once", n)
			}
		})
	}
}

func limitedVoterWithTenants(t *testing.T, descriptors int) crowded {
	voter := voterWithTenants(t, func(a *agent) { a.mayOpen(descriptors) })
	guard, err := trust.Open(trust.Config{KeyFile: voter.keyFile()})
	must(t, err)
	return crowded{voter, guard}
}

// floodSilently opens connections until the test ends. They send nothing, and stay until the agent closes them.
func floodSilently(t *testing.T, at string, perSecond int) {
	ctx := t.Context()
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	stay := func() {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", at)
		if err != nil {
			return
		}
		defer conn.Close()
		defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
		_, _ = conn.Read(make([]byte, 1))
	}
	running.Go(func() {
		for began, opened := time.Now(), 0; ctx.Err() == nil; pass(10 * time.Millisecond) {
			for ; opened < int(time.Since(began).Seconds()*float64(perSecond)); opened++ {
				running.Go(stay)
			}
		}
	})
}
