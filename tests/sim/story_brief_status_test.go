package sim

import (
	"context"
	"testing"
	"time"

	"google.golang.org/grpc/metadata"

	"github.com/raftlock/raftlock/api/health"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/internal/briefstatus"
)

// A brief status lists no agents, and has the verdict of a full one. That includes hung disks, which an
// agent cannot tell from its heartbeats.
func TestStoryBriefStatus(t *testing.T) {
	sent, _ := metadata.FromOutgoingContext(briefstatus.Ask(context.Background()))
	ctx := metadata.NewIncomingContext(context.Background(), sent)
	for _, state := range []struct {
		name  string
		cause func(c *Cluster, followers []*Member)
		ready bool
	}{
		{"healthy", func(*Cluster, []*Member) {}, true},
		{"a voter is missing", func(_ *Cluster, f []*Member) { f[0].Host.Crash() }, true},
		{"full disks", func(c *Cluster, followers []*Member) {
			for _, m := range followers {
				roomFor(m, 100<<10)
			}
			time.Sleep(5 * time.Second)
			_, _ = c.fill(100) // it fails when the disks are full
		}, true},
		{"hung disks", func(_ *Cluster, followers []*Member) {
			for _, m := range followers {
				m.Host.Disk.Stall(time.Minute)
			}
		}, false},
		{"no quorum", func(_ *Cluster, followers []*Member) {
			crashAll(followers)
		}, false},
		{"a drain", func(c *Cluster, _ []*Member) { c.drain(c.Forwarders[0]) }, false},
	} {
		t.Run(state.name, func(t *testing.T) {
			story(t, func(c *Cluster) {
				_, _, followers := c.settledLeader()
				state.cause(c, followers)
				time.Sleep(20 * time.Second)
				at := c.Forwarders[0]
				brief, err := c.service(at).Status(ctx, &api.StatusRequest{})
				c.must("brief status", err)
				got, full := health.Of(brief), health.Of(c.statusAt(at))
				if got.Ready() != state.ready || full.Ready() != state.ready || got.Grants() != full.Grants() || len(brief.Nodes) > 0 {
					c.Fatal("the brief status is %v with %d agents, and the full one %v", got, len(brief.Nodes), full)
				}
				_, leader, _, _ := at.Agent().LeaderLink()
				members, _ := at.Agent().BriefSurvey(ctx, leader)
				if len(members.Others) > 0 {
					c.Fatal("the answer lists other agents: %v", members.Others)
				}
			})
		})
	}
}
