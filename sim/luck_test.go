package sim

import (
	"testing"
	"time"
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
	}, func(cfg *ClusterConfig) { cfg.Voters, cfg.Forwarders, cfg.Disasters = 1, 0, true })
}
