package fence

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// protectedTables has a table that is one resource, and a table whose rows are resources.
const protectedTables = `
	CREATE TABLE reports (n int);
	CREATE TABLE orders (id int UNIQUE, n int);
	INSERT INTO reports VALUES (0);
	INSERT INTO orders VALUES (1, 0), (2, 0);
	CREATE TRIGGER fenced BEFORE INSERT OR UPDATE OR DELETE OR TRUNCATE ON reports EXECUTE FUNCTION raftlock_required('report');
	CREATE TRIGGER fenced BEFORE INSERT OR UPDATE OR DELETE ON orders FOR EACH ROW EXECUTE FUNCTION raftlock_required('order-', 'id');`

const (
	fenceReport = "SELECT raftlock_fence('report', 5);"
	writeReport = "UPDATE reports SET n = n + 1;"
)

func fenceOrder(id int) string { return fmt.Sprintf("SELECT raftlock_fence('order-%d', 5);", id) }

func TestRequired(t *testing.T) {
	needs.Long(t)
	t.Parallel()
	direct := startPostgres(t, "max_locks_per_transaction=256")
	pooled := startPgBouncer(t, direct)
	direct.connect(t).run(protectedTables)
	t.Run("shared connection", func(t *testing.T) { checkSharedConnection(t, pooled) })
	for way, s := range map[string]store{"direct": direct, "PgBouncer": pooled} {
		t.Run(way+"/table", func(t *testing.T) { checkWholeTable(t, s) })
		t.Run(way+"/rows", func(t *testing.T) { checkRows(t, s) })
	}
	t.Run("keys", func(t *testing.T) { checkKeys(t, direct) })
	t.Run("large values", func(t *testing.T) { checkLargeValues(t, direct) })
	t.Run("partitions", func(t *testing.T) { checkPartitions(t, direct) })
	t.Run("wrong triggers", func(t *testing.T) { checkWrongTriggers(t, direct) })
	t.Run("upgrade", func(t *testing.T) { checkUpgrade(t, direct) })
	t.Run("restore", func(t *testing.T) { checkRestore(t, direct) })
	t.Run("many resources", func(t *testing.T) { checkManyResources(t, direct) })
}

// An attempt is a write, what succeeds before it in its transaction, and the code that it must get.
type attempt struct{ name, before, write, want string }

func (c client) attempt(attempts []attempt) {
	c.t.Helper()
	for _, a := range attempts {
		c.run("BEGIN;" + a.before)
		if _, err := c.do(a.write + "ROLLBACK;"); code(err) != a.want {
			c.t.Errorf("%s: got the code %q, want %q: %v", a.name, code(err), a.want, err)
		}
	}
}

func checkWholeTable(t *testing.T, s store) {
	c := s.connect(t)
	for _, write := range []string{writeReport, "INSERT INTO reports VALUES (1);", "DELETE FROM reports;", "TRUNCATE reports;", "COPY reports FROM STDIN;\n1\n\\.\n"} {
		c.attempt([]attempt{{write, fenceReport, write, ok}, {write, "", write, unfenced}})
	}
	const keepMarks = "SELECT set_config(name, current_setting(name, true), false) FROM generate_series(0, 63) i, concat('raftlock.fenced_', i) name;"
	c.attempt([]attempt{
		{"another resource", s.fence("Report", 5), writeReport, unfenced},
		{"autocommit", "COMMIT; SELECT raftlock_fence('report', 5) AS unnoticed;", writeReport, unfenced},
		{"the next transaction", fenceReport + "COMMIT; BEGIN;", writeReport, unfenced},
		{"a chained transaction", fenceReport + "COMMIT AND CHAIN;", writeReport, unfenced},
		{"a released savepoint", "SAVEPOINT s;" + fenceReport + "RELEASE s;", writeReport, ok},
		{"a rollback to after the fence", fenceReport + "SAVEPOINT s;" + fenceReport + "ROLLBACK TO s;", writeReport, ok},
		{"a rollback to before the fence", "SAVEPOINT s;" + fenceReport + "ROLLBACK TO s;", writeReport, unfenced},
		{"a stale token is ignored", "DO $$ BEGIN PERFORM raftlock_fence('report', 4); EXCEPTION WHEN SQLSTATE 'RL001' THEN END $$;", writeReport, unfenced},
		{"marks outlive their transaction", fenceReport + keepMarks + "COMMIT; BEGIN;", writeReport, unfenced},
		{"the settings are reset", fenceReport + "RESET ALL;", writeReport, ok},
		{"another search path", fenceReport + "SET LOCAL search_path = '';", "DELETE FROM public.reports;", ok},
		{"the fence of another schema", "CREATE SCHEMA other; SET LOCAL search_path = other;" + source(t, postgres) + fenceReport, "DELETE FROM public.reports;", unfenced},
		{"a cascade", "ALTER TABLE reports ADD id int REFERENCES orders (id) ON DELETE CASCADE;" + fenceOrder(1), "DELETE FROM orders WHERE id = 1;", unfenced},
		{"the owner disables the trigger", "ALTER TABLE reports DISABLE TRIGGER fenced;", writeReport + "ALTER TABLE reports ENABLE TRIGGER fenced;", ok},
	})
	s.connect(t).run("BEGIN;" + fenceReport)
	c.expect(unfenced, writeReport)
}

func checkRows(t *testing.T, s store) {
	const move = "UPDATE orders SET id = 3 WHERE id = 1;"
	c := s.connect(t)
	c.attempt([]attempt{
		{"insert another row", fenceOrder(1), "INSERT INTO orders VALUES (11, 0);", unfenced},
		{"update another row too", fenceOrder(1), "UPDATE orders SET n = 1;", unfenced},
		{"delete another row", fenceOrder(1), "DELETE FROM orders WHERE id = 2;", unfenced},
		{"upsert", fenceOrder(1), "INSERT INTO orders VALUES (1, 0) ON CONFLICT (id) DO UPDATE SET n = 1;", ok},
		{"only the old key", fenceOrder(1), move, unfenced},
		{"only the new key", fenceOrder(3), move, unfenced},
		{"both keys", fenceOrder(1) + fenceOrder(3), move, ok},
		{"no key", s.fence("order-", 5), "INSERT INTO orders VALUES (NULL, NULL);", unfenced},
		{"the key is removed", fenceOrder(1), "UPDATE orders SET id = NULL WHERE id = 1;", unfenced},
	})
	got := c.run("BEGIN;" + fenceOrder(1) + fenceOrder(2) + fenceOrder(3) +
		"DELETE FROM orders WHERE id = 1; UPDATE orders SET n = 7; INSERT INTO orders VALUES (3, NULL); SELECT * FROM orders ORDER BY id; ROLLBACK;")
	if got != "2|7\n3|" {
		t.Errorf("fenced writes left the rows %q", got)
	}
}

func checkSharedConnection(t *testing.T, pooled store) {
	first, second := pooled.connect(t), pooled.connect(t)
	backend := first.run("BEGIN;" + fenceReport + writeReport + "SELECT pg_backend_pid(); COMMIT;")
	if other := second.run("BEGIN; SELECT pg_backend_pid();"); other != backend {
		t.Fatalf("the clients got the backends %s and %s", backend, other)
	}
	second.expect(unfenced, writeReport+"ROLLBACK;")
}

func checkKeys(t *testing.T, s store) {
	c := s.connect(t)
	for columnType, key := range map[string]string{
		"bigint": "9223372036854775807", "text": `it's <"für"> \`, "uuid": "0b7e2c0e-5a53-4a41-9f0c-6d1c4f1b2a33", "date": "2026-01-31",
	} {
		table := `CREATE TABLE keyed ("The key" ` + columnType + `);
			CREATE TRIGGER fenced BEFORE INSERT ON keyed FOR EACH ROW EXECUTE FUNCTION raftlock_required('', 'The key');`
		write := "INSERT INTO keyed VALUES (" + s.quote(key) + ");"
		c.attempt([]attempt{{columnType, table + s.fence(key, 1), write, ok}, {columnType, table, write, unfenced}})
	}
	const generated = `CREATE TABLE keyed (n int, id int GENERATED ALWAYS AS (n + 1) STORED);
		CREATE TRIGGER fenced AFTER INSERT ON keyed FOR EACH ROW EXECUTE FUNCTION raftlock_required('order-', 'id');`
	c.attempt([]attempt{
		{"a generated key", generated + fenceOrder(2), "INSERT INTO keyed VALUES (1);", ok},
		{"another generated key", generated + fenceOrder(1), "INSERT INTO keyed VALUES (1);", unfenced},
	})
}

// An update must not store the large values of the other columns again.
func checkLargeValues(t *testing.T, s store) {
	const size = "SELECT pg_relation_size(reltoastrelid) FROM pg_class WHERE oid = 'documents'::regclass;"
	c := s.connect(t)
	before := c.run(`BEGIN;
		CREATE TABLE documents AS SELECT 1 AS id, 0 AS n, string_agg(md5(i::text), '') AS body FROM generate_series(1, 3000) i;
		CREATE TRIGGER fenced BEFORE UPDATE ON documents FOR EACH ROW EXECUTE FUNCTION raftlock_required('order-', 'id');` + size)
	if after := c.run(fenceOrder(1) + "UPDATE documents SET n = 1;" + size + "ROLLBACK;"); after != before {
		t.Errorf("the large values took %s bytes before the update, and %s after it", before, after)
	}
}

// Partitions inherit row triggers only. The manual says so.
func checkPartitions(t *testing.T, s store) {
	table := func(level, arguments string) string {
		return `CREATE TABLE parts (id int) PARTITION BY LIST (id);
			CREATE TABLE early PARTITION OF parts FOR VALUES IN (1);
			INSERT INTO parts VALUES (1);
			CREATE TRIGGER fenced BEFORE INSERT OR UPDATE OR DELETE ON parts FOR EACH ` + level + ` EXECUTE FUNCTION raftlock_required(` + arguments + `);
			CREATE TABLE late PARTITION OF parts FOR VALUES IN (2);`
	}
	const move, direct = "UPDATE parts SET id = 2;", "INSERT INTO late VALUES (2);"
	statement, whole, rows := table("STATEMENT", "'report'"), table("ROW", "'report'"), table("ROW", "'order-', 'id'")
	s.connect(t).attempt([]attempt{
		{"a statement trigger sees the parent", statement, move, unfenced},
		{"a statement trigger misses a partition", statement, direct, ok},
		{"a row trigger sees a later partition", whole, direct, unfenced},
		{"one fence for all partitions", whole + fenceReport, move + direct, ok},
		{"a move with the old key", rows + fenceOrder(1), move, unfenced},
		{"a move with the new key", rows + fenceOrder(2), move, unfenced},
		{"a move with both keys", rows + fenceOrder(1) + fenceOrder(2), move, ok},
		{"TRUNCATE of the parent", rows + "CREATE TRIGGER kept BEFORE TRUNCATE ON late EXECUTE FUNCTION raftlock_required('parts');", "TRUNCATE parts;", unfenced},
	})
}

// The transaction has every fence that such a trigger could mean.
func checkWrongTriggers(t *testing.T, s store) {
	c := s.connect(t)
	for _, wrong := range []struct{ when, on, level, arguments string }{
		{"BEFORE", "plain", "STATEMENT", ""},
		{"BEFORE", "plain", "ROW", ""},
		{"BEFORE", "plain", "STATEMENT", "''"},
		{"BEFORE", "plain", "STATEMENT", "'order-', 'id'"},
		{"BEFORE", "plain", "ROW", "'order-', 'ID'"},
		{"AFTER", "plain", "ROW", "'order-', ''"},
		{"BEFORE", "plain", "ROW", "'id', 'order-'"},
		{"BEFORE", "plain", "ROW", "'order-', 'id', 'id'"},
		{"INSTEAD OF", "shown", "ROW", "'order-', 'id'"},
	} {
		trigger := fmt.Sprintf("CREATE TRIGGER fenced %s INSERT OR UPDATE OR DELETE ON %s FOR EACH %s EXECUTE FUNCTION raftlock_required(%s);",
			wrong.when, wrong.on, wrong.level, wrong.arguments)
		before := "CREATE TABLE plain AS SELECT 1 AS id; CREATE VIEW shown AS TABLE plain;" + trigger + fenceOrder(1) + s.fence("order-", 5) + s.fence("id", 5)
		for _, write := range []string{"INSERT INTO %s VALUES (1);", "UPDATE %s SET id = 1;", "DELETE FROM %s;"} {
			c.attempt([]attempt{{trigger, before, fmt.Sprintf(write, wrong.on), invalid}})
		}
	}
}

func releasedFence(t testing.TB) string {
	text, err := os.ReadFile("testdata/postgres-0.5.0.sql")
	must(t, err)
	return string(text)
}

// The worker may execute only the functions of 0.5.0, and is in a fenced transaction during the upgrade.
func checkUpgrade(t *testing.T, s store) {
	owner, worker := s.connect(t), s.asAdmin().connect(t)
	worker.run("CREATE USER worker; SET ROLE worker; SET search_path = upgraded;")
	owner.run("CREATE SCHEMA upgraded; SET search_path = upgraded; ALTER DEFAULT PRIVILEGES REVOKE EXECUTE ON FUNCTIONS FROM PUBLIC;" + releasedFence(t) + `
		CREATE TABLE plain (n int);
		GRANT USAGE ON SCHEMA upgraded TO worker;
		GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA upgraded TO worker;
		GRANT SELECT, INSERT, UPDATE ON raftlock_tokens, plain TO worker;`)
	worker.run(s.alone("report", 5) + s.alone("order-1", 5) + "BEGIN;" + fenceOrder(1))

	owner.run(source(t, postgres) + protectedTables + "GRANT SELECT, UPDATE ON reports TO worker;")
	worker.run("INSERT INTO plain VALUES (1); COMMIT; INSERT INTO plain VALUES (2);")
	worker.expect(stale, s.alone("report", 4))
	worker.expect(stale, s.alone("order-1", 4))
	worker.attempt([]attempt{{"fenced", fenceReport, writeReport, ok}, {"unfenced", "", writeReport, unfenced}})

	owner.run(releasedFence(t))
	worker.attempt([]attempt{
		{"the old fence", fenceReport, writeReport + writeReport, ok},
		{"the old fence, with a new token", s.fence("report", 6), writeReport, ok},
		{"no old fence", "", writeReport, unfenced},
		{"the old fence of another resource", fenceOrder(1), writeReport, unfenced},
		{"the old fence is rolled back", "SAVEPOINT s;" + fenceReport + writeReport + "ROLLBACK TO s;", writeReport, unfenced},
	})
	owner.run(source(t, postgres))
	worker.attempt([]attempt{{"fenced again", fenceReport, writeReport, ok}, {"the trigger has stayed", "", writeReport, unfenced}})
}

func checkRestore(t *testing.T, s store) {
	needs.Programs(t, "pg_dump")
	dump := func(flags ...string) string {
		cmd := exec.CommandContext(t.Context(), "pg_dump", append(flags, "--host", filepath.Dir(s.Socket), "--port=5432", "--username=admin", "postgres")...)
		out, err := cmd.Output()
		must(t, err)
		return string(out) + "RESET ALL;"
	}
	c := s.asAdmin().connect(t)
	c.run(s.alone("report", 5))
	c.run("CREATE DATABASE restored;\n\\connect restored\n" + dump())
	c.expect(stale, s.alone("report", 4))
	c.attempt([]attempt{
		{"fenced", fenceReport, writeReport, ok},
		{"unfenced", "", writeReport, unfenced},
		{"only data", "", dump("--data-only", "--table=reports"), unfenced},
		{"only data, without triggers", "", dump("--data-only", "--table=reports", "--disable-triggers"), ok},
		{"as logical replication writes", "SET LOCAL session_replication_role = replica;", writeReport, ok},
	})
}

// A connection never forgets the name of a setting, so all marks must be in the same few, and go with the transaction.
func checkManyResources(t *testing.T, s store) {
	const (
		ids   = " FROM generate_series(10001, 20000) id;"
		count = `SELECT count(*), count(DISTINCT i)
			FROM generate_series(0, 63) i, regexp_matches(current_setting('raftlock.fenced_' || i, true), '<', 'g');`
	)
	c := s.connect(t)
	c.run("BEGIN; SELECT count(raftlock_fence('order-' || id, 5, '1 hour'))" + ids + "INSERT INTO orders SELECT id" + ids)
	c.expect(unfenced, "SAVEPOINT s; INSERT INTO orders VALUES (20001); ROLLBACK TO s;")
	again := fenceOrder(20000)
	if got := c.run(again + count + "COMMIT;"); got != "10000|64" {
		t.Errorf("the numbers of marks and settings are %s", got)
	}
	if got := c.run(count); got != "0|0" {
		t.Errorf("after the commit, the numbers of marks and settings are %s", got)
	}
}
