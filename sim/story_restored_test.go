package sim

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlock/raftlock/consensus"
)

// All voters restart, and are then restored from backups that know nothing of that jump. Their tokens go on rising,
// although the forgotten jump had the best of luck, and the next one has the worst.
func TestStoryRestoredVotersRaiseTokens(t *testing.T) {
	// The clock needs this long to get past the counter's smallest jump, and all that chance can add to it.
	const catchUp = (1<<19 + 1<<15 + 1) * time.Second
	for _, voters := range []int{1, 3} {
		for name, wait := range map[string]struct{ beforeJump, afterJump time.Duration }{
			"the forgotten jump is 64 s old":   {catchUp, 64 * time.Second},
			"the clock has only just got past": {0, catchUp},
		} {
			t.Run(fmt.Sprintf("%d voters, %s", voters, name), func(t *testing.T) {
				var lucky atomic.Bool
				story(t, func(c *Cluster) {
					c.tokenAfterRestart("before the backup", nil) // the counter jumps to the clock
					backups := make(map[*Member]*Backup)
					for _, m := range c.Voters {
						backups[m] = m.Host.Disk.Backup()
					}
					stepWalls(c.Voters, wait.beforeJump)
					lucky.Store(true)
					forgotten := c.tokenAfterRestart("forgotten", nil)
					stepWalls(c.Voters, wait.afterJump)
					lucky.Store(false)
					if token := c.tokenAfterRestart("after the restore", backups); token <= forgotten {
						c.Fatal("token %d follows token %d", token, forgotten)
					}
				}, func(cfg *ClusterConfig) {
					cfg.Voters, cfg.Forwarders, cfg.Disasters = voters, 0, true
					cfg.Consensus = func(cfg *consensus.Config) {
						cfg.Random = func(n uint64) uint64 {
							if lucky.Load() {
								return n - 1
							}
							return 0
						}
					}
				})
			})
		}
	}
}

// tokenAfterRestart restarts all voters, each from its backup if it has one, and returns the token of a new lock.
func (c *Cluster) tokenAfterRestart(lock string, backups map[*Member]*Backup) uint64 {
	for _, m := range c.Voters {
		m.Host.PowerOff()
	}
	for _, m := range c.Voters {
		if backup := backups[m]; backup != nil {
			m.Host.Disk.Restore(backup)
		}
		m.Host.Restart()
	}
	c.WaitLeader(time.Minute)
	return c.lock(c.open(c.Voters[0], lock, time.Minute), lock).Token
}
