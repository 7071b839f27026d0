package sim

import (
	"testing"
	"time"

	"github.com/raftlock/raftlock/consensus"
)

// A sole voter is restored again and again, and its clock with it. Chance alone would nearly always repeat a token.
func TestLuckKeepsJumpsApart(t *testing.T) {
	story(t, func(c *Cluster) {
		m := c.Voters[0]
		backups, wall := map[*Member]*Backup{m: m.Host.Disk.Backup()}, m.Host.Wall()
		used := make(map[uint64]bool)
		for range 25 {
			wall = wall.Add(100 * time.Millisecond) // the same millisecond would repeat the term
			m.Host.StepWall(wall.Sub(m.Host.Wall()))
			token := c.tokenAfterRestart("x", backups)
			if used[token] {
				c.Fatal("token %d is granted twice", token)
			}
			used[token] = true
		}
	}, func(cfg *ClusterConfig) {
		// Jumps meet most often below cluster version 5, while the counter is far behind the clock.
		cfg.Voters, cfg.Forwarders, cfg.Disasters, cfg.Old = 1, 0, true, 4
		cfg.Consensus = func(cfg *consensus.Config) { cfg.FirstTokens = consensus.TokensFromOne }
	})
}
