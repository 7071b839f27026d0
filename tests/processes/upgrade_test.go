package processes

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/tests/released"
)

// beginWith lets all agents run a release, until they are changed.
func (c *cluster) beginWith(r released.Release) {
	c.oldPrograms = r.Programs(c.t, root)
	for _, a := range c.agents {
		a.old = true
	}
}

// A cluster is upgraded under load, agent by agent, as docs/upgrade.md says, and then rolled back. Nobody may
// lose a lock or wait for long, and tokens must rise. The leader changes after the other voters, so each
// version leads the other. Releases before 0.4.0 have the tests below.
func TestRollingUpgradeFromOldReleases(t *testing.T) {
	t.Parallel()
	for _, old := range released.Since(t, "0.4.0") {
		t.Run(old.Version, func(t *testing.T) {
			p := plan{agents: 4, expect: 3}
			c := newCluster(t, p)
			c.beginWith(old)
			c.form(p)
			w := c.witnessed(c.agents)
			r := c.roles()
			job := r.voters[0].startOldJob("a long job")
			for _, a := range slices.Concat(r.others, r.voters, []*agent{r.leader}) {
				w.change(a, false)
				a.shares("")
			}
			r = c.roles()
			for _, a := range slices.Concat(r.voters, []*agent{r.leader}, r.others) {
				w.change(a, true)
				a.shares("")
			}
			job.end()
			w.leave()
		})
	}
}

// The same for a cluster of 0.1.0. One agent goes back
// to the old release and forward again. That works until the upgrade is finished. Shared locks
// are refused until then, because the old release does not know them.
func TestUpgradeOfAnOldReleaseAddsSharedLocks(t *testing.T) {
	old := released.Only(t, "0.1.0")
	t.Parallel()
	p := plan{agents: 6, expect: 5}
	c := newCluster(t, p)
	c.beginWith(old)
	c.form(p)
	w := c.witnessed(c.agents)
	var took []time.Duration
	change := func(a *agent, old bool) { took = append(took, w.change(a, old)) }
	r := c.roles()
	job := r.voters[0].startOldJob("a long job")

	// First, an old leader leads new voters. Then new leaders lead old ones.
	for _, a := range []*agent{r.others[0], r.voters[0], r.voters[1]} {
		change(a, false)
		a.shares("UNSUPPORTED")
	}
	for isOld := func(a *agent) bool { return a.old }; slices.ContainsFunc(c.agents, isOld); {
		next := c.roles().leader
		if !next.old {
			next = c.agents[slices.IndexFunc(c.agents, isOld)]
		}
		change(next, false)
	}
	back := c.roles().leader
	change(back, true)
	c.roles().leader.shares("UNSUPPORTED")
	c.roles().leader.refusesToFinish(back)
	change(back, false)

	until(t, formTime, "the upgrade is finished", back.finishUpgrade)
	back.shares("")
	back.refusesOld()
	change(back, false)

	job.end()
	w.leave()
	figure(t, "from the stop of an agent until the next one can be upgraded: %s", spread(took))
}

// The same for a cluster of 0.2.0, which has shared locks throughout. When the upgrade is finished,
// a plain lock that 0.2.0 granted keeps its age through an election.
func TestUpgradeOfAnOldReleaseAddsTicks(t *testing.T) {
	old := released.Only(t, "0.2.0")
	t.Parallel()
	p := plan{agents: 4, expect: 3}
	c := newCluster(t, p)
	c.beginWith(old)
	c.form(p)
	w := c.witnessed(c.agents)
	r := c.roles()
	job := r.voters[0].startOldJob("a long job")
	r.leader.shares("")
	r.leader.post("acquire", `{"key":"abandoned","owner":"gone","ttl":"10m"}`).is(t, 200, "")
	for _, a := range slices.Concat(r.others, r.voters, []*agent{r.leader}) {
		w.change(a, false)
		a.shares("")
	}
	back := c.roles().leader
	w.change(back, true)
	back.shares("")
	c.roles().leader.refusesToFinish(back)
	w.change(back, false)

	until(t, formTime, "the upgrade is finished", back.finishUpgrade)
	atFinish := back.leaseLeft("abandoned")
	until(t, 2*formTime, "12 s of the lease have passed", func() error {
		if left := back.leaseLeft("abandoned"); left > atFinish-12*time.Second {
			return fmt.Errorf("%v are left", left)
		}
		return nil
	})
	w.change(c.roles().leader, false)
	// Without ticks, the new leader would start again at 10m6s.
	if left := back.leaseLeft("abandoned"); left > 10*time.Minute+2*time.Second {
		t.Errorf("12 s after the upgrade and after an election, the lease has %v left", left)
	}
	back.refusesOld()
	w.change(back, false)
	back.shares("")
	job.end()
	w.leave()
}

// refusesToFinish checks that the upgrade cannot be finished, because of an agent that runs the
// last release.
func (a *agent) refusesToFinish(old *agent) {
	t := a.c.t
	t.Helper()
	until(t, formTime, "finish-upgrade names "+old.name, func() error {
		err := a.finishUpgrade()
		if err == nil {
			t.Fatalf("finish-upgrade succeeds while %s runs the old release", old.name)
		}
		// The leader needs a moment to notice the change. An older leader names nobody.
		if strings.Contains(err.Error(), old.name) || a.c.roles().leader == old && strings.Contains(err.Error(), "older release") {
			return nil
		}
		return err
	})
}

func (a *agent) finishUpgrade() error {
	return a.tries(a.c.t, "admin", "finish-upgrade", "--yes", "--admin-socket", a.adminSocket())
}

// leaseLeft returns the time until the leader ends a lock.
func (a *agent) leaseLeft(lock string) time.Duration {
	a.c.t.Helper()
	var info raftlock.LockInfo
	until(a.c.t, formTime, "the lease of "+lock, func() (err error) {
		ctx, cancel := context.WithTimeout(context.Background(), askTime)
		defer cancel()
		if info, err = a.client.Get(ctx, lock, raftlock.WithPeople()); err == nil && len(info.HeldBy) == 0 {
			err = errors.New("nobody has it")
		}
		return err
	})
	return info.HeldBy[0].LeaseLeft
}

// A voter of 0.1.0 dies during an upgrade, and is replaced. Then it comes back
// with its old program, which never notices that it was replaced. Its applications must be
// served, and the voters must stay as they are.
func TestReplacedVoterOfAnOldReleaseReturns(t *testing.T) {
	old := released.Only(t, "0.1.0")
	t.Parallel()
	p := plan{agents: 4, expect: 3}
	c := newCluster(t, p)
	c.beginWith(old)
	for _, a := range c.agents {
		a.news = []string{"--replace-after", "5s"}
	}
	c.form(p)
	r := c.roles()
	for _, a := range []*agent{r.others[0], r.voters[0], r.leader} {
		a.change(false)
	}
	gone := r.voters[1]
	gone.proc.kill()
	until(t, 2*formTime, "another agent votes instead", func() error { return c.repaired(r.leader, 3) })
	// The next leader does not try to reach the dead voter. So nobody tells its Raft server
	// of its removal when it is back.
	c.roles().leader.change(false)

	gone.change(true)
	gone.application().open(longTTL).lock("through a replaced voter")
	gone.change(false)
	if now := c.roles(); !slices.Contains(now.others, gone) || len(now.voters) != 2 {
		t.Errorf("%s was replaced, and now the roles are %+v", gone.name, now)
	}
}

// change upgrades an agent, or brings it back to the old release, as an operator does. It
// checks that no lock was lost, and returns how long the change took.
func (w *witnesses) change(a *agent, old bool) time.Duration {
	w.t.Helper()
	began := clock()
	a.change(old)
	took := clock() - began
	w.excuse(a)
	w.check(fmt.Sprintf("when %s was replaced", a.name))
	return took
}

// change stops an agent, starts it again with the program of the old release or with
// today's, and waits until the CLI says that the cluster is healthy.
func (a *agent) change(old bool) {
	t := a.c.t
	t.Helper()
	a.leave()
	a.old = old
	a.start()
	until(t, 2*formTime, a.name+" is healthy", func() error { return a.tries(t, "status") })
}

// shares takes a shared lock. It must be refused for this reason, or be granted if that is empty.
func (a *agent) shares(refusal string) {
	t := a.c.t
	t.Helper()
	until(t, formTime, fmt.Sprintf("a shared lock at %s: %q", a.name, refusal), func() error {
		r := a.post("acquire", `{"key":"shared","owner":"reader","ttl":"1s","shared":true}`)
		if r.Success != (refusal == "") || r.Error.Reason != refusal {
			return fmt.Errorf("%+v", r)
		}
		return nil
	})
}

// tries runs the CLI, and returns an error with its output if it fails.
func (a *agent) tries(t testing.TB, args ...string) error {
	t.Helper()
	p := a.types(t, args...)
	if err := p.cmd.Wait(); err != nil {
		return fmt.Errorf("%w: %s%s", err, &p.out, &p.errors)
	}
	return nil
}

// An oldJob runs under a lock. The command "raftlock run" of the old release started it,
// so its client stays old while the agents are upgraded.
type oldJob struct {
	at     *agent
	runner *process
	lock   raftlock.LockInfo
}

func (a *agent) startOldJob(lock string) *oldJob {
	t := a.c.t
	t.Helper()
	j := &oldJob{at: a, runner: home.start(t, spawn{
		path: filepath.Join(a.c.oldPrograms, toolProgram), args: []string{"run", "--socket", a.socket, lock, "--", "sleep", "1h"}, log: a.log,
	})}
	t.Cleanup(j.runner.kill)
	until(t, formTime, "the job has its lock", func() (err error) {
		if j.lock, err = a.get(lock); err == nil && !j.lock.Held {
			err = errors.New("nobody has it")
		}
		return err
	})
	return j
}

// end ends the job. It must still have its lock.
func (j *oldJob) end() {
	t := j.at.c.t
	t.Helper()
	if now, err := j.at.get(j.lock.Name); err != nil || now.Token != j.lock.Token || !j.runner.running() {
		t.Errorf("the job runs: %v; it began with token %d, and now the lock is %+v, %v", j.runner.running(), j.lock.Token, now, err)
	}
	j.runner.signal(t, unix.SIGTERM)
	<-j.runner.done
}

// refusesOld checks that the program of the old release does not start on the agent's
// data, and says why.
func (a *agent) refusesOld() {
	t := a.c.t
	t.Helper()
	a.leave()
	before, err := a.log.Stat()
	must(t, err)
	a.old = true
	a.start()
	a.proc.meant = true
	select {
	case <-a.proc.done:
	case <-time.After(formTime):
		t.Fatalf("the old release runs on the data of %s although the upgrade is finished", a.name)
	}
	log, err := os.ReadFile(a.log.Name())
	must(t, err)
	if said := log[before.Size():]; a.proc.cmd.ProcessState.Success() || !bytes.Contains(said, []byte("a later version of this program wrote it")) {
		t.Errorf("%s ended with %v and said:\n%s", a.name, a.proc.cmd.ProcessState, said)
	}
}
