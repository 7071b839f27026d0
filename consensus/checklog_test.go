package consensus

import (
	"context"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// diskReports adds a disk's delay to what a scene's members say. s3 has the longer log.
type diskReports struct {
	*scene
	delay func(id ServerID, at time.Duration) time.Duration
}

func (d diskReports) AskVoter(ctx context.Context, id ServerID, at string, c *Candidate) (Voter, error) {
	v, err := d.scene.AskVoter(ctx, id, at, c)
	v.DiskDelay = d.delay(id, time.Since(d.began))
	return v, err
}

func TestHowLongAVoterWaitsForALongerLog(t *testing.T) {
	const ms, s, ever = time.Millisecond, time.Second, time.Hour
	type period struct{ from, to, delay time.Duration }
	for name, c := range map[string]struct {
		usual   time.Duration // the delay of all disks
		slow    []period      // of the disk with the longer log
		late    time.Duration // how late that voter answers ballots
		timeout time.Duration // ElectionTimeout, if not a second
		every   time.Duration // how often a candidate asks, if not each second
		rival   bool          // a candidate with a still shorter log asks too
		want    time.Duration
	}{
		"fast disks":                  {want: 10 * s},
		"slow disks":                  {usual: 500 * ms, want: 40 * s},
		"a disk that can just win":    {slow: []period{{0, ever, 2400 * ms}}, want: 154 * s},
		"a slow network":              {late: 3 * s, want: 40 * s},
		"one slow write at first":     {usual: 500 * ms, slow: []period{{0, 7 * s, 4 * s}}, want: 40 * s},
		"one slow write later":        {usual: 500 * ms, slow: []period{{15 * s, 22 * s, 4 * s}}, want: 40 * s},
		"two slow writes":             {usual: 500 * ms, slow: []period{{2 * s, 9 * s, 4 * s}, {12 * s, 19 * s, 4 * s}}, want: 40 * s},
		"slow writes, long apart":     {slow: []period{{0, ever, 4 * s}}, every: 40 * s, want: 160 * s},
		"a disk that just cannot win": {slow: []period{{0, ever, 2500 * ms}}, want: 10 * s},
		"a sick disk":                 {slow: []period{{0, ever, 4900 * ms}}, want: 10 * s},
		"a disk that hangs":           {slow: []period{{0, ever, time.Minute}}, want: 10 * s},
		"a disk that falls sick":      {slow: []period{{0, 3 * s, 2400 * ms}, {3 * s, ever, 3500 * ms}}, want: 13 * s},
		"a sick disk among slow ones": {usual: 500 * ms, slow: []period{{0, ever, 3500 * ms}}, want: 40 * s},
		"one long stall":              {usual: 500 * ms, slow: []period{{0, 15 * s, 13 * s}}, want: 40 * s},
		"a sick disk answers late":    {slow: []period{{0, ever, 3500 * ms}}, late: 10 * s, every: 12 * s, want: 12 * s},
		"a sick disk and two others":  {slow: []period{{0, ever, 3500 * ms}}, rival: true, want: 10 * s},
		"timeouts with which it wins": {slow: []period{{0, ever, 3500 * ms}}, timeout: 3 * s, want: 180 * s},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				x := newScene(t, situation{ownRestored, longerLog}, stoppedRaft(t, raft.Voter))
				n := x.node
				n.cfg.ElectionTimeout = max(c.timeout, s)
				n.cfg.Asker = diskReports{x, func(id ServerID, at time.Duration) time.Duration {
					for _, p := range c.slow {
						if id == "s3" && p.from <= at && at < p.to {
							return p.delay
						}
					}
					return c.usual
				}}
				for {
					n.ballots.late["s3"] = lateAnswer{c.late, time.Now()}
					if c.rival && n.CheckLog(t.Context(), n.candidate(candidateEnd.Term, candidateEnd.Index-1)) != LogSuspect {
						t.Fatal("nobody waits for s2, whose disk is well")
					}
					if n.CheckLog(t.Context(), n.candidate(candidateEnd.Term, candidateEnd.Index)) == LogBestKnown {
						break
					}
					time.Sleep(max(c.every, s))
				}
				if waited := time.Since(x.began); waited != c.want {
					t.Errorf("it has waited for %v, want %v", waited, c.want)
				}
			})
		})
	}
}

func TestEachElectionJudgesTheDisksAnew(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := patientCluster(t, 3)
		defer c.closePatient()
		m, _ := c.leader()
		m.node.mayWin("other", time.Minute, time.Second)
		time.Sleep(5 * time.Second)
		if !m.node.mayWin("other", time.Minute, time.Second) {
			t.Error("a slow write from before this leadership has ended the wait")
		}
	})
}

// The leader is gone, and only one other server has the last entry, because a third was restored. All votes from
// and for that server are slow, so it needs longer than ten election timeouts to win.
func TestLongerLogGetsItsTriesOnASlowNetwork(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := patientCluster(t, 5)
		defer c.closePatient()
		old, remembers := c.forgetEntry(t)
		c.net.Change(func() {
			c.net.Reply = func(from, to raft.ServerAddress, q any) {
				_, appends := q.(*raft.AppendEntriesRequest)
				if !appends && (from == remembers.addr || to == remembers.addr) {
					time.Sleep(5 * time.Second)
				}
			}
		})
		if m, _ := c.leader(old); !has(t, m, "kept") {
			t.Errorf("%s leads without an entry that was committed; %s has it", m.id, remembers.id)
		}
	})
}
