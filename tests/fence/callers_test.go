package fence

import (
	"path/filepath"
	"sync"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// A blocker holds the recipes' lock, so that their callers must wait.
type blocker struct {
	p      *project
	client *raftlock.Client
	lock   *raftlock.Lock
	// callers counts the programs that still run.
	callers sync.WaitGroup
}

func (p *project) blockCallers() *blocker {
	client, err := raftlock.NewClient(raftlock.WithSocket(p.agent.Socket), raftlock.WithGrace(0))
	must(p.t, err)
	b := &blocker{p: p, client: client}
	p.t.Cleanup(func() {
		_ = client.Close()
		b.callers.Wait()
	})
	b.lock, err = client.Lock(p.t.Context(), "report")
	must(p.t, err)
	return b
}

// queue starts a program, and returns when that waits for the lock. The program must succeed.
func (b *blocker) queue(program string) {
	t := b.p.t
	waiters := func() uint64 {
		info, err := b.client.Get(t.Context(), "report")
		must(t, err)
		return info.Waiters
	}
	before := waiters()
	b.callers.Go(func() {
		if out, err := b.p.shell(program); err != nil {
			t.Errorf("%s: %v\n%s", program, err, out)
		}
	})
	devagent.Await(t, patience, "the wait of "+program, func() bool { return waiters() > before })
}

// release returns when all callers have ended.
func (b *blocker) release() {
	must(b.p.t, b.lock.Unlock(b.p.t.Context()))
	b.callers.Wait()
}

// contend runs a program twice, with "a" and then "b" in LINE. Both do all that they do before the lock
// while the row is still empty.
func (p *project) contend(s store, program string) {
	p.emptyReport(s)
	b := p.blockCallers()
	b.queue("export LINE=a;" + program)
	b.queue("export LINE=b;" + program)
	b.release()
}

func (p *project) losesNoUpdate(s store, program string) {
	p.t.Helper()
	p.contend(s, program)
	p.hasLine(s, "reports", "ab", "two calls of "+program)
}

// losesAnUpdate is for a recipe with a mistake in it. Both callers succeed, but the second overwrites the first.
func (p *project) losesAnUpdate(s store, program string) {
	p.t.Helper()
	p.contend(s, program)
	p.hasLine(s, "reports", "b", "two faulty calls of "+program)
}

// refusesAtOnce expects that a program fails with a message while somebody else holds its lock, and changes nothing.
func (p *project) refusesAtOnce(s store, program, message string) {
	p.t.Helper()
	p.emptyReport(s)
	p.fails("export LINE=a; raftlock run report -- timeout 60 "+program, message)
	p.hasLine(s, "reports", "", program)
}

// createNote adds a table without a fence, for the callers' other objects.
func (p *project) createNote() {
	p.pg.connect(p.t).run("CREATE TABLE notes (id int PRIMARY KEY, line text); INSERT INTO notes VALUES (1, 'earlier');")
}

// startLaggingReplica starts a standby that has the empty row, and shows each later commit after an hour.
// REPLICA is the directory of its socket.
func (p *project) startLaggingReplica() {
	needs.Programs(p.t, "pg_basebackup")
	p.emptyReport(p.pg)
	h := devagent.NewServerHome(p.t)
	h.Run("pg_basebackup", "--host", filepath.Dir(p.pg.Socket), "--username=admin", "--pgdata=data", "--write-recovery-conf", "--checkpoint=fast", "--no-sync")
	devagent.Run(p.t, h.Command("postgres", "-D", "data", "-k", h.Dir, "-c", "listen_addresses=", "-c", "fsync=off", "-c", "recovery_min_apply_delay=1h"))
	p.t.Cleanup(func() { h.Run("pg_ctl", "stop", "--pgdata=data", "--mode=immediate") }) // after a kill it would leave shared memory behind
	devagent.Await(p.t, patience, "the replica", func() bool { return h.Command("pg_isready", "--host", h.Dir).Run() == nil })
	p.env = append(p.env, "REPLICA="+h.Dir)
}
