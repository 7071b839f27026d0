package sim

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"
)

// Calls that were made without a leader are sent after a reconcile. Later ones must not overtake them.
func TestStoryCallsKeepTheirOrderOnANewLink(t *testing.T) {
	faults := map[string]func(leader, own *Member){
		"failover": func(leader, _ *Member) { leader.Host.PowerOff() },
		"restart": func(_, own *Member) {
			own.Host.Crash()
			own.Host.RestartAfter(time.Second)
		},
	}
	for name, fault := range faults {
		t.Run(name, func(t *testing.T) {
			story(t, func(c *Cluster) {
				leader, _, _ := c.settledLeader()
				own := c.Forwarders[0]
				app := c.open(own, "caller", 30*time.Second)
				first := c.lock(app, "x")
				c.W.Net.SetRegion(c.Voters[0].Host, c.Voters[1].Host, c.Voters[2].Host)
				c.W.Net.SetDelay(50*time.Millisecond, 50*time.Millisecond)
				tokens := make([]uint64, 60)
				var calls sync.WaitGroup
				for i := range tokens {
					if time.Sleep(80 * time.Millisecond); i == 5 {
						fault(leader, own)
					}
					calls.Go(func() {
						if h, err := app.Lock(context.Background(), "x"); err == nil {
							tokens[i] = h.Token
							h.StartUnlock()
						}
					})
				}
				first.StartUnlock()
				calls.Wait()
				if tokens[0] == 0 || !slices.IsSorted(tokens) {
					c.Fatal("in the order of the calls, the tokens are %v", tokens)
				}
			}, asShipped(3))
		})
	}
}
