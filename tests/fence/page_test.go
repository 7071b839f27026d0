package fence

import (
	"strings"
	"testing"

	"github.com/raftlock/raftlock/tests/needs"
)

// TestFencingPage follows the guide, and the recipes that need no large framework.
func TestFencingPage(t *testing.T) {
	needs.Long(t)
	t.Parallel()
	s := startSite(t)
	s.run(t, "guide", followGuide)
	s.run(t, "node-postgres", followNodePostgres)
	s.run(t, "psycopg", followPsycopg)
	s.run(t, "database-sql", followDatabaseSQL)
	s.run(t, "JDBC", followJDBC)
	s.run(t, "ioredis", followIORedis)
}

func followGuide(p *project) {
	steps := blocks(p.t, guide, "Install", 3)
	p.installs(strings.Join(steps, ""))
	for _, check := range blocks(p.t, guide, "Check that it works", 2) {
		command, output, _ := strings.Cut(strings.TrimPrefix(check, "$ "), "\n")
		p.fails(command, strings.TrimRight(output, ".\n"))
	}
	p.succeeds(blocks(p.t, guide, "Write without a lock", 1)[0])
	p.writesUntilStale(p.pg, steps[1], "1", "stale token")

	c := p.pg.connect(p.t)
	c.run("CREATE TABLE orders (id int);")
	p.succeeds(blocks(p.t, guide, "A lock for each row", 1)[0])
	c.attempt([]attempt{
		{"the trigger is enabled again", "", "DELETE FROM reports;", unfenced},
		{"the fenced row", fenceOrder(42), "INSERT INTO orders VALUES (42);", ok},
		{"another row", fenceOrder(42), "INSERT INTO orders VALUES (43);", unfenced},
		{"all rows", fenceOrder(42), "TRUNCATE orders;", unfenced},
	})
}

func followNodePostgres(p *project) {
	code := blocks(p.t, recipes, "node-postgres", 2)
	p.useNode("pg@8.23.1 knex@3.3.0 mysql2@3.26.1")
	p.write("migrations/2_fence.mjs", code[0])
	p.write("knexfile.js", "module.exports = { client: 'pg', connection: {}, migrations: { loadExtensions: ['.mjs'] } };")
	p.installs("cp fence.sql migrations; node_modules/.bin/knex migrate:latest")
	p.installsInMySQL(`for file in table.sql procedure.sql; do node -e "
		const knex = require('knex')({ client: 'mysql2', connection: { socketPath: '$MYSQL_SOCKET', user: 'app', database: 'shop' } });
		knex.raw(fs.readFileSync('$file', 'utf8')).then(() => knex.destroy());"; done`)

	const file, run, insert = "report.mjs", "node report.mjs", "await db.query('INSERT"
	p.write(file, code[1])
	p.writesUntilStale(p.pg, run, "1", "Error: "+somebodyElse)
	p.writeChanged(file, code[1], "await db.query('BEGIN');", "")
	p.fails(run, noFence)
	p.writeChanged(file, code[1], insert, "await pool.query('INSERT")
	p.fails(run, noFence)

	// After the idle limit, the write fails in the ordinary way. Without the listener, the process dies before it.
	stalled := strings.NewReplacer("$2)'", `$2, \'1 ms\')'`, insert, "await new Promise((closed) => db.once('end', closed));"+insert).Replace(code[1])
	p.write(file, stalled)
	p.fails(run, "is not queryable")
	p.writeChanged(file, stalled, "pool.on('connect'", "//")
	p.fails(run, "Unhandled 'error' event")
}

func followPsycopg(p *project) {
	const driver = "/usr/lib/python3/dist-packages/psycopg"
	p.needsFile(driver, "python3-psycopg")
	p.usePython()
	p.succeeds("ln -s " + driver + " " + driver + "-*-info .")
	p.installs("psql --file fence.sql")
	p.write("report.py", blocks(p.t, recipes, "psycopg", 1)[0])
	p.writesUntilStale(p.pg, `"$PYTHON" report.py`, "1", somebodyElse)
}

// The program is built with a copy of go.mod, and the driver that sqltest uses.
func followDatabaseSQL(p *project) {
	p.installs("psql --file fence.sql")
	p.write("report.go", blocks(p.t, recipes, "database/sql", 1)[0])
	p.succeeds(`sqltest=$TREE/sdk/go/guard/sqltest
		{ cat "$TREE/go.mod"; echo require $(grep lib/pq "$sqltest/go.mod"); } >report.mod
		cat "$TREE/go.sum" "$sqltest/go.sum" >report.sum
		go -C "$TREE" build -modfile="$PWD/report.mod" -buildvcs=false -ldflags=-w -o "$PWD/report" "$PWD/report.go"`)
	p.writesUntilStale(p.pg, "./report", "1", somebodyElse)
}

func followJDBC(p *project) {
	p.useJava(p.mariaDBDriver()...)
	p.installsInMySQL(blocks(p.t, guide, "MySQL and MariaDB", 1)[0])
	p.write("Report.java", blocks(p.t, recipes, "JDBC with MariaDB", 1)[0])
	p.writesUntilStale(p.maria, "java Report.java", "1", somebodyElse)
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
	p.useNode("ioredis@5.8.2")
	p.succeeds(blocks(p.t, guide, "Redis and Valkey", 1)[0])
	p.write("report.mjs", blocks(p.t, recipes, "ioredis", 1)[0])
	p.writesUntilStale(keys, "node report.mjs", "1", "Error: "+somebodyElse)
}
