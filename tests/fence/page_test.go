package fence

import (
	"slices"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// TestFencingPage follows the guide, and the recipes that need no large framework.
func TestFencingPage(t *testing.T) {
	needs.Long(t)
	t.Parallel()
	s := startSite(t)
	s.run(t, "guide", followGuide)
	s.run(t, "table in use", followGuideOnTableInUse)
	s.run(t, "restore", followRestore)
	s.run(t, "MySQL in use", reinstallInMySQLInUse)
	s.run(t, "knex", followKnex)
	s.run(t, "JDBC", followJDBC)
	s.run(t, "ioredis", followIORedis)
}

func followGuide(p *project) {
	steps := slices.Concat(
		blocks(p.t, guide, "1. Install the fence", 1),
		blocks(p.t, guide, "2. Begin each transaction with the fence", 1),
		blocks(p.t, guide, "3. Make the table require the fence", 1),
	)
	p.installs(strings.Join(steps, ""))
	for _, check := range blocks(p.t, guide, "Check that it works", 2) {
		command, output, _ := strings.Cut(strings.TrimPrefix(check, "$ "), "\n")
		p.fails(command, strings.TrimRight(output, ".\n"))
	}
	p.succeeds(blocks(p.t, reference, "Write without a lock", 1)[0])
	p.writesUntilStale(p.pg, steps[1], "1", "stale token")

	c := p.pg.connect(p.t)
	c.run("CREATE TABLE orders (id int);")
	p.succeeds(blocks(p.t, reference, "A lock for each row", 1)[0])
	const partitioned = `ALTER TABLE reports RENAME TO old; CREATE TABLE reports (LIKE old) PARTITION BY LIST (line);
		ALTER TABLE reports ATTACH PARTITION old DEFAULT;`
	const moved = `DROP TRIGGER fenced ON old; CREATE TABLE new PARTITION OF reports FOR VALUES IN ('new');
		CREATE TRIGGER fenced BEFORE INSERT OR UPDATE OR DELETE ON reports FOR EACH ROW EXECUTE FUNCTION raftlock_required('report');`
	c.attempt([]attempt{
		{"the trigger is enabled again", "", "INSERT INTO reports VALUES ('x');", unfenced},
		{"TRUNCATE", "", "TRUNCATE reports;", unfenced},
		{"the fence in the write's statement", "", "WITH f AS (SELECT raftlock_fence('report', 1e9)) INSERT INTO reports SELECT 'x' FROM f;", ok},
		{"a write through a new parent", partitioned, "INSERT INTO reports VALUES ('old');", unfenced},
		{"TRUNCATE of a new parent", partitioned, "TRUNCATE reports;", unfenced},
		{"a new partition", partitioned + moved, "INSERT INTO reports VALUES ('new', 99);", unfenced},
		{"a new partition, fenced", partitioned + moved + "SELECT raftlock_fence('report', 1e9);", "INSERT INTO reports VALUES ('new', 99);", ok},
		{"the fenced row", fenceOrder(42), "INSERT INTO orders VALUES (42);", ok},
		{"another row", fenceOrder(42), "INSERT INTO orders VALUES (43);", unfenced},
		{"all rows", fenceOrder(42), "TRUNCATE orders;", unfenced},
	})
}

// The table's owner is no superuser, and the foreign key is deferred, as Django's are.
func followRestore(p *project) {
	needs.Programs(p.t, "pg_dump", "pg_restore")
	const restore = `pg_restore -a -t reports -f reports.sql shop.dump && psql --set ON_ERROR_STOP=1 <<'END'
BEGIN;
ALTER TABLE public.reports DISABLE TRIGGER fenced;
\i reports.sql
SET CONSTRAINTS ALL IMMEDIATE;
ALTER TABLE public.reports ENABLE TRIGGER fenced;
COMMIT;
END
`
	c := p.pg.connect(p.t)
	c.run(`CREATE TABLE authors (id int PRIMARY KEY); INSERT INTO authors VALUES (1);
		ALTER TABLE reports ADD author int REFERENCES authors DEFERRABLE INITIALLY DEFERRED;
		INSERT INTO reports VALUES ('restored', 1, 1);`)
	p.succeeds(`pg_dump --format custom --file shop.dump; psql -c "DELETE FROM reports" -f fence.sql`)
	p.fails("pg_restore --data-only --table reports --disable-triggers --dbname postgres shop.dump", "is a system trigger")
	p.succeeds(restore)
	p.fails(restore, "duplicate key")
	p.hasLine(p.pg, "reports", "restored", "the restore")
	c.expect(unfenced, "DELETE FROM reports;")
}

func followKnex(p *project) {
	code := blocks(p.t, recipes, "knex", 2)
	p.useNode("pg@8.23.1 knex@3.3.0 mysql2@3.27.0")
	p.write("migrations/2_fence.mjs", code[0])
	p.write("knexfile.js", "module.exports = { client: 'pg', connection: {}, migrations: { loadExtensions: ['.mjs'] } };")
	p.installs("cp fence.sql migrations; node_modules/.bin/knex migrate:latest")
	p.installsInMySQL(`for file in table.sql procedure.sql; do node -e "
		const knex = require('knex')({ client: 'mysql2', connection: { socketPath: '$MYSQL_SOCKET', user: 'app', database: 'shop' } });
		knex.raw(fs.readFileSync('$file', 'utf8')).then(() => knex.destroy());"; done`)
}

func followJDBC(p *project) {
	p.useJava(p.mariaDBDriver()...)
	p.installsInMySQL(blocks(p.t, reference, "MySQL and MariaDB", 1)[0])
	p.write("Report.java", blocks(p.t, recipes, "JDBC with MariaDB", 1)[0])
	p.changesUntilStale(p.maria, "java Report.java", "from Java", staleToken)
}

// mariaDBDriver returns the driver's files. It needs JNA for a Unix socket.
func (p *project) mariaDBDriver() (jars []string) {
	for name, debian := range map[string]string{"mariadb-java-client": "libmariadb-java", "jna": "libjna-java", "jna-platform": "libjna-platform-java"} {
		jar := "/usr/share/java/" + name + ".jar"
		p.needsFile(jar, debian)
		jars = append(jars, jar)
	}
	return jars
}

func followIORedis(p *project) {
	keys := startRedis(p.t)
	p.env = append(p.env, "REDIS_URL="+keys.Socket)
	p.useNode("ioredis@6.2.0")
	p.succeeds(blocks(p.t, reference, "Redis and Valkey", 1)[0])
	p.write("report.mjs", blocks(p.t, recipes, "ioredis", 1)[0])
	p.writesUntilStale(keys, "node report.mjs", "1", "Error: "+staleToken)
}
