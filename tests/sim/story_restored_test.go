package sim

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/fsm/command"
)

// All voters restart, and are then restored from backups that know nothing of those jumps. Their tokens go on rising,
// although the forgotten jumps had the best of luck, and the next one has the worst.
func TestStoryRestoredVotersRaiseTokens(t *testing.T) {
	for _, voters := range []int{1, 3} {
		for _, restarts := range []int{1, 3} {
			t.Run(fmt.Sprintf("%d voters, %d restarts", voters, restarts), func(t *testing.T) {
				var lucky atomic.Bool
				story(t, func(c *Cluster) {
					c.waitForNewestVersion()
					forgotten := c.lock(c.open(c.Voters[0], "before the backup", time.Minute), "before the backup").Token
					backups := make(map[*Member]*Backup)
					for _, m := range c.Voters {
						backups[m] = m.Host.Disk.Backup()
					}
					lucky.Store(true)
					for i := range restarts {
						forgotten = c.tokenAfterRestart(fmt.Sprint("forgotten", i), nil)
					}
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

// waitForNewestVersion waits until a new cluster has raised its version, which takes a moment after its first election.
func (c *Cluster) waitForNewestVersion() {
	c.Wait(time.Minute, "newest cluster version", func() bool { return c.version() == command.VersionNewest })
}

// tokenAfterRestart restarts all voters, each from its backup if it has one, and returns the token of a new lock.
func (c *Cluster) tokenAfterRestart(lock string, backups map[*Member]*Backup) uint64 {
	powerOffAll(c.Voters)
	for _, m := range c.Voters {
		if backup := backups[m]; backup != nil {
			m.Host.Disk.Restore(backup)
		}
		m.Host.Restart()
	}
	c.WaitLeader(time.Minute)
	return c.lock(c.open(c.Voters[0], lock, time.Minute), lock).Token
}
