package sim

import (
	"fmt"
	"time"
)

const (
	// restores is how many disks are restored or cloned in one run.
	restores = 12
	// restoreAge is the greatest age of a backup when it is restored.
	restoreAge = 20 * time.Second
)

// RunRestores runs a schedule with only one kind of fault. Either a voter's disk is
// restored from a backup that is some seconds old, or a copy of the disk is started on a
// new host. In most cases another host crashes at that moment, often the leader. Nothing
// may be lost, because a voter that answers still has what the restored disk has
// forgotten. Meanwhile each sync of each voter takes the given time longer.
func RunRestores(c *Cluster, sync time.Duration) *Schedule {
	return run(c, safety, 1, scheduleTTLs, func(s *Schedule) {
		defer s.slowDisks(sync)()
		for n := range restores {
			s.c.W.Logf("trouble %d", n+1)
			s.c.Checks.disturb(1)
			if s.rng.IntN(4) == 0 {
				s.cloneVoter(n)
			} else {
				s.restoreVoter()
			}
			s.c.Checks.disturb(-1)
		}
	})
}

func (s *Schedule) restoreVoter() {
	s.Faults["restore"]++
	m := one(s.rng, s.c.Voters)
	backup := m.Host.Disk.Backup()
	time.Sleep(time.Duration(s.rng.Int64N(int64(restoreAge))))
	back := func() time.Duration { return time.Duration(s.rng.Int64N(int64(3 * time.Second))) }
	other := s.c.Leader()
	if s.rng.IntN(3) == 0 {
		other = one(s.rng, s.c.Voters)
	}
	if other != nil && other != m && s.rng.IntN(4) > 0 {
		s.Faults["crash at a restore"]++
		other.Host.Crash()
		other.Host.RestartAfter(back())
	}
	m.Host.Disk.Restore(backup)
	m.Host.RestartAfter(back())
	s.allFollow()
}

// allFollow waits until every voter has what the leader has. Only then may the next disk
// lose something.
func (s *Schedule) allFollow() {
	s.c.Wait(time.Minute, "cluster in which all follow", func() bool {
		l := s.c.Leader()
		if l == nil {
			return false
		}
		for _, m := range s.c.Voters {
			if n := m.node(); n == nil || !m.Host.Up() || n.AppliedIndex()+5 < l.node().AppliedIndex() {
				return false
			}
		}
		return true
	})
	time.Sleep(3 * time.Second) // until a heartbeat has told each voter that it has everything
}

// cloneVoter runs a copy of a voter's machine for a while. The copy must not run as the
// same Raft server.
func (s *Schedule) cloneVoter(n int) {
	s.Faults["clone"]++
	m := one(s.rng, s.c.Voters)
	clone := s.c.addMember(fmt.Sprintf("clone%d", n))
	clone.Host.Disk.Restore(m.Host.Disk.Backup())
	clone.Host.Restart()
	clone.start()
	time.Sleep(time.Duration(s.rng.Int64N(int64(restoreAge))))
	if clone.node() != nil {
		s.c.W.Fail("%s runs as the same Raft server as %s", clone.Host.Name, m.Host.Name)
	}
	if s.rng.IntN(2) == 0 {
		l := s.c.Leader()
		if l != nil && l != m {
			l.Host.Crash()
			l.Host.RestartAfter(time.Second)
		}
	}
	time.Sleep(time.Duration(s.rng.Int64N(int64(restoreAge))))
	clone.Host.PowerOff()
	<-clone.done
	s.allFollow()
}
