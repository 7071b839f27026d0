package fence

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// These tests follow the manual on servers that have something to lose.

// A Redis with data keeps it, and its newest token, if it crashes right after the manual's steps.
func TestRedisKeepsItsData(t *testing.T) {
	needs.Long(t)
	t.Parallel()
	h := devagent.NewServerHome(t)
	// The delay makes the rewrite take two seconds, as a large one would.
	s, server := startRedisIn(t, h, "--rdb-key-save-delay", "2000")
	c := s.connect(t)
	c.run(`EVAL "for i = 1, 1000 do redis.call('SET', i, i) end" 0`)

	p := &project{t: t, dir: t.TempDir(), site: site{env: []string{"PATH=" + os.Getenv("PATH")}}}
	client := fmt.Sprintf("redis-cli() { command %q -s %q \"$@\"; }\n", s.Client[0], s.Socket)
	for token := 41; token <= 42; token++ {
		p.succeeds(client + blocks(t, reference, "Turn on the append-only file", 1)[0])
		c.run(s.alone("fence", token))
	}
	must(t, server.Kill())
	must(t, os.Remove(s.Socket))

	s, _ = startRedisIn(t, h, "--appendonly", "yes", "--appendfsync", "always")
	c = s.connect(t)
	if got := c.run("DBSIZE"); got != "1001" {
		t.Errorf("%s of 1001 keys are left", got)
	}
	c.expect(stale, s.alone("fence", 41))
}

// No step changes the table's rows, or makes its writers queue behind a long transaction.
func followGuideOnTableInUse(p *project) {
	c := p.pg.connect(p.t)
	c.run("CREATE TABLE orders (id int); INSERT INTO reports VALUES ('kept');")
	install := blocks(p.t, guide, "1. Install the fence", 1)[0]
	p.succeeds(install)
	check, _, _ := strings.Cut(strings.TrimPrefix(blocks(p.t, guide, "Check that it works", 2)[0], "$ "), "\n")
	p.succeeds(check) // the triggers are missing

	p.env = append(p.env, "PGOPTIONS=-c statement_timeout=1min") // ends a step that has no lock timeout
	for _, step := range []string{
		blocks(p.t, guide, "3. Make the table require the fence", 1)[0],
		blocks(p.t, reference, "A lock for each row", 1)[0],
		blocks(p.t, reference, "Write without a lock", 1)[0],
	} {
		c.run("BEGIN;" + p.pg.fence("report", 2) + "LOCK reports, orders IN ROW EXCLUSIVE MODE;")
		p.succeeds(install)
		p.fails(step, "lock timeout")
		c.run("COMMIT;")
		p.succeeds(step)
		if out, err := p.shell(step); err != nil && !strings.Contains(out, "already exists") {
			p.t.Errorf("%s, run again: %v\n%s", step, err, out)
		}
	}
	if got := c.run("SELECT line FROM reports;"); got != "kept" {
		p.t.Errorf("the table has %q, want only its old row", got)
	}
	c.expect(unfenced, "DELETE FROM reports;")
	c.expect(stale, p.pg.alone("report", 1))
}

// Beside an open transaction, MariaDB installs the fence again at once, and MySQL has to give up.
func reinstallInMySQLInUse(p *project) {
	install := blocks(p.t, reference, "MySQL and MariaDB", 1)[0]
	p.succeeds(install)
	c := p.maria.connect(p.t)
	c.run("SET wait_timeout = 60; BEGIN;" + p.maria.fence("in use", 2)) // the commit fails if the step waits that long
	if out, err := p.shell(install); err != nil && !strings.Contains(out, "Lock wait timeout") {
		p.t.Errorf("%s, run again: %v\n%s", install, err, out)
	}
	c.run("COMMIT;")
	c.expect(stale, p.maria.alone("in use", 1))
}
