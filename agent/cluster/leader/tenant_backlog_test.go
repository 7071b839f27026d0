package leader

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/fsm/command"
)

// A sidecar keeps its locks while its commands wait, for its own backlog or for its tenant's debt.
func TestHeartbeatsOvertakeCommands(t *testing.T) {
	withTenants(t, func(t *testing.T, v *voter) {
		slow := tenant("shop")
		slow.Quotas.RequestsPerSecond = 1
		shop := v.connect(slow, "a")
		ack := shop.open(idOf("s")).acknowledge()
		for range 30 {
			shop.post(slices.Repeat([]*command.Command{ack}, paceMin/10)...)
		}
		start := time.Now()
		if shop.beat(&linkpb.Beat{}); time.Since(start) > 10*time.Millisecond {
			t.Errorf("the heartbeat took %v", time.Since(start))
		}
	})
}

// With a short TTL, a sidecar can send more heartbeats than the pace allows. They must not pile up.
func TestOvertakenHeartbeatsAreDropped(t *testing.T) {
	withTenants(t, func(t *testing.T, v *voter) {
		slow := tenant("shop")
		slow.Quotas.RequestsPerSecond = 1
		shop := v.connect(slow, "a")
		for shop.lastID++; shop.lastID < 3*paceMin; shop.lastID++ {
			shop.up <- []*link.Up{{Frame: &linkpb.Up_Beat{Beat: &linkpb.Beat{Number: shop.lastID}}}}
		}
		time.Sleep(time.Second / freeBeats)
		shop.beat(&linkpb.Beat{})
		start := time.Now()
		if shop.ok(shop.plain("shop/x")); time.Since(start) > 4*paceStep {
			t.Errorf("a command behind old heartbeats took %v", time.Since(start))
		}
	})
}

// A decoded batch can take 40 times its size.
func TestBacklogIsBounded(t *testing.T) {
	withTenants(t, func(t *testing.T, v *voter) {
		var all []*sidecar
		for i := range 20 {
			all = append(all, v.connect(tenant("shop"), fmt.Sprint(i)))
		}
		large := all[0].plain("shop/x")
		large.GetPlainAcquire().Metadata = []*command.Pair{{Key: "k", Value: string(make([]byte, 200<<10))}}
		decoded := func() (sum int64) {
			synctest.Wait()
			for _, s := range all {
				sum += s.decoded.Load()
			}
			return sum
		}
		resume := v.stall()
		for _, s := range all {
			s.post(append(slices.Repeat([]*command.Command{s.plain("shop/x")}, slotsMax+1), large)...)
		}
		if time.Sleep(time.Second); decoded() > 1<<20 {
			t.Errorf("the leader has decoded %d bytes that it cannot handle yet", decoded())
		}
		resume()

		// A link that ends gives its room back, but new links do not get more bytes read.
		for _, s := range all {
			s.Close()
		}
		all = nil
		for i := range 100 {
			s := v.connect(tenant("shop"), fmt.Sprint("again", i))
			s.post(large)
			synctest.Wait()
			s.Close()
			all = append(all, s)
		}
		if sum := decoded(); sum < 2<<20 || sum > 4<<20 {
			t.Errorf("the leader has decoded %d bytes at once", sum)
		}
	})
}

func TestRevocationDropsTheBacklog(t *testing.T) {
	withTenants(t, func(t *testing.T, v *voter) {
		slow := tenant("shop")
		slow.Quotas.RequestsPerSecond = 1
		shop := v.connect(slow, "a")
		v.overspend(slow)
		shop.post(shop.plain("shop/x"))
		shop.post(slices.Repeat([]*command.Command{shop.plain("shop/y")}, 100)...) // the reader waits for room
		synctest.Wait()
		shop.revoke()
		if time.Sleep(2 * time.Minute); v.isHeld("shop/x") || !shop.isClosed() {
			t.Errorf("the lock is held: %t; the link is closed: %t", v.isHeld("shop/x"), shop.isClosed())
		}
	})
}
