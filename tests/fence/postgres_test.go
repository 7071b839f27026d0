package fence

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/sdk/go/guard/sqlguard"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

func TestPostgres(t *testing.T) {
	needs.Long(t)
	t.Parallel()
	direct := startPostgres(t)
	pooled := startPgBouncer(t, direct)
	stalls := group{t: t}
	defer stalls.Wait()
	t.Run("names", func(t *testing.T) { checkNames(t, direct) })
	t.Run("autocommit", func(t *testing.T) { checkAutocommit(t, direct, pooled) })
	t.Run("installation in use", func(t *testing.T) { checkInstallationInUse(t, direct) })
	t.Run("schemas", func(t *testing.T) { checkSchemas(t, direct) })
	t.Run("lost table", func(t *testing.T) { checkLostTable(t, direct) })
	t.Run("moved fence", func(t *testing.T) { checkMovedFence(t, direct) })
	t.Run("closed table", func(t *testing.T) { checkClosedTable(t, direct) })
	t.Run("sqlguard", func(t *testing.T) { checkSQLGuard(t, direct) })
	t.Run("savepoint", func(t *testing.T) { checkSavepoint(t, direct) })
	stalls.run("stall of transactions that wait for each other", func(t *testing.T) { checkStallInLine(t, direct) })
	t.Run("two resources", func(t *testing.T) { checkDeadlock(t, direct) })
	for way, s := range map[string]store{"direct": direct, "PgBouncer": pooled} {
		stalls.run(way+"/stall", func(t *testing.T) { checkStall(t, s) })
		t.Run(way+"/tokens", func(t *testing.T) { checkTokens(t, s) })
		t.Run(way+"/transactions", func(t *testing.T) { checkTransactions(t, s) })
		t.Run(way+"/idle time", func(t *testing.T) { checkIdleTime(t, s) })
		t.Run(way+"/stall of a new holder", func(t *testing.T) { checkStallOfNewHolder(t, s) })
		for _, level := range levels {
			t.Run(way+"/hand-over/"+level, func(t *testing.T) { checkHandOver(t, s, level) })
			t.Run(way+"/busy/"+level, func(t *testing.T) { checkBusyHolder(t, s, level) })
			t.Run(way+"/race/"+level, func(t *testing.T) { checkRace(t, s, level) })
		}
	}
}

// With all defaults, the server ends a stalled transaction. checkIdleTime shows that it does so after 10 s.
func checkStall(t *testing.T, s store) {
	table, former, next := newTable(t, s), s.connect(t), s.connect(t)
	former.run(s.alone(t.Name(), 1))
	former.run("BEGIN;" + s.fence(t.Name(), 1) + "INSERT INTO " + table + " VALUES (1);")
	began := time.Now()
	next.run(s.alone(t.Name(), 2))
	t.Logf("the next holder waited for %v", time.Since(began))
	former.expect(disconnected, "COMMIT;")
	if rows := next.run("SELECT count(*) FROM " + table + ";"); rows != "0" {
		t.Errorf("the former holder wrote %s rows", rows)
	}
}

// Each transaction that gets the row then idles for the whole time, unless it has a lock_timeout, as the manual advises.
func checkStallInLine(t *testing.T, s store) {
	table, first, second, next := newTable(t, s), s.connect(t), s.connect(t), s.connect(t)
	first.run(s.alone(t.Name(), 1) + "INSERT INTO " + table + " VALUES (0);")
	update := "UPDATE " + table + " SET n = n + 1;"
	second.run("BEGIN; SET LOCAL lock_timeout = '100ms';" + s.fence(t.Name(), "1, '1 hour'"))
	first.run("BEGIN;" + s.fence(t.Name(), 1) + update)
	second.send(update)
	next.run(s.alone(t.Name(), 2))
	second.gets("55P03")
}

func checkIdleTime(t *testing.T, s store) {
	const setting = "idle_in_transaction_session_timeout"
	c := s.connect(t)
	fence := func(more string) string { return s.fence(t.Name(), "1"+more) }
	for _, try := range []struct{ callers, argument, want string }{
		{"0", "", "10s"}, {"1h", "", "10s"}, {"9500ms", "", "9500ms"}, {"0", ", '5 minutes'", "5min"}, {"1min", ", '5 minutes'", "1min"},
	} {
		got := c.run(fmt.Sprintf("BEGIN; SET LOCAL %s = '%s'; %s SHOW %[1]s; COMMIT;", setting, try.callers, fence(try.argument)))
		if got != try.want {
			t.Errorf("%+v: got %s", try, got)
		}
	}
	if got := c.run("BEGIN;" + fence("") + "COMMIT; SHOW " + setting + ";"); got != "0" {
		t.Errorf("after the transaction, the connection has the timeout %s", got)
	}
	for _, idle := range []string{"NULL", "'0'", "'-1 second'", "'1 year'"} {
		c.expect(invalid, "BEGIN;"+fence(", "+idle)+"COMMIT;")
	}
}

// A holder stalls with several connections before its first commit. The next one waits for only one of them.
func checkStallOfNewHolder(t *testing.T, s store) {
	first, second, next := s.connect(t), s.connect(t), s.connect(t)
	begin := "BEGIN;" + s.fence(t.Name(), "1, '1 hour'")
	first.run(begin)
	second.send(begin)
	awaitBlocked(t, s, 1)
	next.send(s.alone(t.Name(), 2))
	awaitBlocked(t, s, 2)
	first.run("ROLLBACK;")
	next.gets(ok)
	second.gets(stale)
}

// The row's lock then has the ID of the savepoint, which no snapshot lists.
func checkSavepoint(t *testing.T, s store) {
	former, next := s.connect(t), s.connect(t)
	former.run(s.alone(t.Name(), 1))
	former.run("BEGIN; SAVEPOINT nested;" + s.fence(t.Name(), 1) + "RELEASE nested;")
	next.run("SELECT pg_current_xact_id();") // a later transaction ends first
	next.run(s.begin("REPEATABLE READ") + "SELECT 1;")
	former.run("COMMIT;")
	next.expect(retry, s.fence(t.Name(), 2))
}

func checkDeadlock(t *testing.T, s store) {
	a, b := s.connect(t), s.connect(t)
	a.run("BEGIN;" + s.fence(t.Name()+"/a", 1))
	b.run("BEGIN;" + s.fence(t.Name()+"/b", 2))
	a.send(s.fence(t.Name()+"/b", 3))
	_, errB := b.do(s.fence(t.Name()+"/a", 4))
	if _, errA := a.answer(); code(errA)+code(errB) != "40P01" {
		t.Errorf("exactly one should fail with a deadlock: %v; %v", errA, errB)
	}
}

func checkSQLGuard(t *testing.T, s store) {
	guarded, fenced := s.connect(t), s.connect(t)
	guarded.run("SET client_min_messages = error;" + sqlguard.Schema + ";")
	accept := func(token string) string {
		return "BEGIN;" + strings.NewReplacer("$1", s.quote(t.Name()), "$2", token).Replace(sqlguard.Accept) + " RETURNING token;"
	}
	fenced.run(s.alone(t.Name(), 1))
	fenced.run("BEGIN;" + s.fence(t.Name(), 1))
	guarded.send(accept("2"))
	awaitBlocked(t, s, 1)
	fenced.run("COMMIT;")
	guarded.gets(ok)

	fenced.send(s.alone(t.Name(), 1))
	awaitBlocked(t, s, 1)
	guarded.run("COMMIT;")
	fenced.gets(stale)

	fenced.run(s.alone(t.Name(), 3))
	if got := guarded.run(accept("2") + "COMMIT;"); got != "" {
		t.Errorf("sqlguard accepted the stale token %s", got)
	}

	// After its wait, sqlguard sees the former holder's last commit only at READ COMMITTED. The manual says so.
	for i, try := range []struct{ level, rows string }{{"READ COMMITTED", "1"}, {"REPEATABLE READ", "0"}} {
		table := newTable(t, s)
		fenced.run("BEGIN;" + s.fence(t.Name(), 3+i) + "INSERT INTO " + table + " VALUES (1);")
		guarded.send(strings.Replace(accept(fmt.Sprint(4+i)), "BEGIN;", s.begin(try.level), 1))
		awaitBlocked(t, s, 1)
		fenced.run("COMMIT;")
		guarded.gets(ok)
		if rows := guarded.run("SELECT count(*) FROM " + table + "; COMMIT;"); rows != try.rows {
			t.Errorf("%+v: sqlguard sees %s rows", try, rows)
		}
	}
}

// A fence uses the table that was on the search_path when it was installed, and needs only the rights that the manual names.
func checkSchemas(t *testing.T, s store) {
	c, admin := s.connect(t), s.asAdmin().connect(t)
	c.run(s.alone(t.Name(), 5))
	c.run(`CREATE SCHEMA "Other one"; SET search_path = "Other one", public;` + source(t, postgres))
	c.expect(stale, s.alone(t.Name(), 4))
	c.run(`SET search_path = "Other one";` + source(t, postgres))
	c.run(s.alone(t.Name(), 4))
	inPublic := func(token int) string {
		return strings.Replace(s.alone(t.Name(), token), "raftlock_", "public.raftlock_", 1)
	}
	c.expect(stale, "CREATE TEMPORARY TABLE raftlock_tokens (resource TEXT PRIMARY KEY, token BIGINT);"+inPublic(4))

	admin.expect("42501", "CREATE USER worker; SET ROLE worker;"+inPublic(6))
	c.run("GRANT SELECT, INSERT, UPDATE ON public.raftlock_tokens TO worker;")
	admin.run(strings.Replace(inPublic(6), "BEGIN;", s.begin("SERIALIZABLE"), 1))
}
