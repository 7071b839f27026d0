package fence

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

func TestWithACluster(t *testing.T) {
	needs.Long(t)
	t.Parallel()
	direct, maria := startPostgres(t), startMySQL(t)
	pooled, keys, c := startPgBouncer(t, direct), startRedis(t), startCluster(t)
	g := group{t: t}
	defer g.Wait()
	for name, s := range map[string]store{"PostgreSQL": direct, "PgBouncer": pooled, "MySQL": maria, "Redis": keys} {
		levels := map[kind][]string{postgres: levels, mysql: append(levels, "READ UNCOMMITTED"), redis: {"scripts"}}[s.Kind]
		g.run(name, func(t *testing.T) {
			for _, level := range levels {
				both := group{t: t}
				for _, fenced := range []bool{true, false} {
					both.run(fmt.Sprint(level, "/fenced=", fenced), func(t *testing.T) {
						if lost := lostUpdates(t, c, holder{Store: s, Level: level, Fenced: fenced, Settings: s.limitIdleTime()}); (lost == 0) != fenced {
							t.Errorf("%d updates were lost", lost)
						}
					})
				}
				both.Wait()
			}
			if name != "PgBouncer" {
				t.Run("permits", func(t *testing.T) { checkPermits(t, c, s) })
				t.Run("tenants", func(t *testing.T) { checkTenants(t, c, s) })
			}
		})
	}
}

// A cluster has three voters, and a sidecar of each of the tenants shop and bank. It names their sockets.
type cluster struct {
	voters     []string
	shop, bank string
}

func startCluster(t *testing.T) (c cluster) {
	agents := devagent.StartCluster(t, devagent.Config{Bin: bin, Voters: 3, Tenants: map[string]string{"shop": "locks: [shop/]", "bank": "locks: [bank/]"}})
	for _, voter := range agents.Hosts {
		c.voters = append(c.voters, voter.Socket)
	}
	c.shop, c.bank = agents.AddSidecar(t, "shop", "shop").Socket, agents.AddSidecar(t, "bank", "bank").Socket
	agents.AwaitReady(t)
	return c
}

// A running is a holder's process, seen from the test.
type running struct {
	*process
	t     *testing.T
	group *devagent.Process
	// written has the values of all holders' acknowledged writes.
	written *[]int
}

func (h holder) start(t *testing.T, written *[]int) running {
	settings, err := json.Marshal(h)
	must(t, err)
	r, cmd := running{t: t, written: written}, exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), holderVariable+"="+string(settings))
	r.process, err = pipe(cmd, func() (err error) { r.group, err = devagent.Spawn(cmd); return err })
	must(t, err)
	t.Cleanup(func() { r.group.Kill(); _ = r.output.Close() })
	return r
}

func (r running) tell(line string) {
	_, err := fmt.Fprintln(r.input, line)
	must(r.t, err)
}

// reaches waits for a line of the holder. It returns false if the holder's turn fails instead.
func (r running) reaches(word string) bool {
	r.t.Helper()
	line, err := r.line()
	must(r.t, err)
	first, rest, _ := strings.Cut(line, " ")
	if first == "failed" && slices.Contains([]string{stale, retry, disconnected}, rest) {
		return false
	} else if first != word {
		r.t.Fatalf("a holder says %q, not %q", line, word)
	}
	if n, err := strconv.Atoi(rest); err == nil {
		*r.written = append(*r.written, n)
	}
	return true
}

// pause begins turns until one has read the counter.
func (r running) pause(where string) {
	devagent.Await(r.t, patience, "a read", func() bool {
		r.tell(where)
		return r.reaches("granted") && r.reaches("read")
	})
}

func (r running) write() bool {
	r.tell("go on")
	return r.reaches("wrote")
}

// lostUpdates stops holders past their TTL, after they have read the counter. It returns how many
// acknowledged increments the counter lacks in the end.
func lostUpdates(t *testing.T, c cluster, h holder) int {
	read := "GET %s"
	if h.Counter = fmt.Sprint("key", tables.Add(1)); h.Store.Kind != redis {
		h.Counter, read = newTable(t, h.Store), "SELECT n FROM %s;"
		h.Store.connect(t).run("INSERT INTO " + h.Counter + " VALUES (0);")
	}
	var written []int
	var holders []running
	for _, h.Socket = range c.voters {
		holders = append(holders, h.start(t, &written))
	}
	for round := range 4 {
		former, next, where := holders[round%3], holders[(round+1)%3], []string{"inside", "outside"}[round%2]
		former.pause(where)
		former.group.Signal(syscall.SIGSTOP)
		if round < 2 { // the former holder wakes after the next one's write
			devagent.Await(t, patience, "the next holder's write", func() bool { next.pause("inside"); return next.write() })
			former.group.Signal(syscall.SIGCONT)
			former.write()
			continue
		}
		// It wakes when the next one has the lock, and they race.
		next.tell("outside")
		next.reaches("granted")
		former.group.Signal(syscall.SIGCONT)
		former.write()
		if next.reaches("read") {
			next.write()
		}
	}
	counter, err := strconv.Atoi(h.Store.connect(t).run(fmt.Sprintf(read, h.Counter)))
	must(t, err)
	slices.Sort(written)
	// A write without an answer may have happened, so the difference alone could hide a lost one.
	lost := max(len(written)-counter, len(written)-len(slices.Compact(slices.Clone(written))))
	t.Logf("%d of %d updates lost", lost, len(written))
	return lost
}

func acquire(t *testing.T, socket, name string, options ...raftlock.LockOption) (*raftlock.Lock, uint64) {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	client, err := raftlock.NewClient(raftlock.WithSocket(socket), raftlock.WithGrace(0), raftlock.WithTTL(patience))
	must(t, err)
	t.Cleanup(func() { _ = client.Close() })
	lock, err := client.Lock(ctx, name, options...)
	must(t, err)
	token, err := lock.Token()
	must(t, err)
	return lock, token
}

// Each permit needs a resource of its own.
func checkPermits(t *testing.T, c cluster, s store) {
	db, name := s.connect(t), t.Name()
	own := func(l *raftlock.Lock) string { return fmt.Sprint(name, "/", l.Permit()) }
	first, firstToken := acquire(t, c.voters[0], name, raftlock.WithPermits(2))
	second, secondToken := acquire(t, c.voters[1], name, raftlock.WithPermits(2))
	db.run(s.alone(own(second), secondToken))
	db.run(s.alone(own(first), firstToken))
	db.run(s.alone(name, secondToken))
	db.expect(stale, s.alone(name, firstToken))

	must(t, first.Unlock(t.Context()))
	third, thirdToken := acquire(t, c.voters[2], name, raftlock.WithPermits(2))
	db.run(s.alone(own(third), thirdToken))
	db.expect(stale, s.alone(own(first), firstToken))
	db.run(s.alone(own(second), secondToken))
}

// Tenants that use one name and one store need the locks' full names as resources.
func checkTenants(t *testing.T, c cluster, s store) {
	db, name := s.connect(t), t.Name()
	_, shop := acquire(t, c.shop, name)
	_, bank := acquire(t, c.bank, name)
	db.run(s.alone("bank/"+name, bank))
	db.run(s.alone("shop/"+name, shop))
	db.run(s.alone(name, bank))
	db.expect(stale, s.alone(name, shop))
}
