package fence

import (
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// TestFrameworks installs the fence with each stack's migration tool, runs its recipe with one caller and
// with two, and then makes its usual mistakes. RAFTLOCK_PYTHON must have the packages of testdata/requirements.txt.
func TestFrameworks(t *testing.T) {
	needs.Only(t, "fences")
	s := startSite(t)
	s.pg.asAdmin().connect(t).run("CREATE DATABASE other OWNER app;") // for applications with two databases
	s.run(t, "Django", followDjango)
	s.run(t, "Django with two databases", followDjangoWithTwoDatabases)
	s.run(t, "SQLAlchemy", followSQLAlchemy)
	s.run(t, "knex", followKnexWrite)
	s.run(t, "pgx", followPgx)
	s.run(t, "Spring", followSpring)
	for _, boot := range []string{"3.5.16", "4.2.0"} {
		s.run(t, "JPA with Boot "+boot, func(p *project) { followJPA(p, boot) })
	}
	s.run(t, "MariaDB", followMariaDB)
	s.run(t, "Sequelize", func(p *project) {
		p.useNode("sequelize@6.37.8 pg@8.23.1 mysql2@3.27.0")
		const send = `send() { node -e "
			const db = new (require('sequelize'))({ username: 'app', $2 });
			db.query(fs.readFileSync('$1', 'utf8')).then(() => db.close());"; };`
		p.installs(send + `send fence.sql "dialect: 'postgres', host: '$PGHOST'"`)
		p.installsInMySQL(send + `for file in table.sql procedure.sql; do
			send $file "dialect: 'mysql', database: 'shop', dialectOptions: { socketPath: '$MYSQL_SOCKET' }"; done`)
	})
}

// copyApplication adds what a reader of the recipe already has.
func (p *project) copyApplication(name string) {
	must(p.t, os.CopyFS(p.dir, os.DirFS(filepath.Join("testdata", name))))
}

const (
	django         = `"$PYTHON" -m django `
	djangoAddsLine = django + `shell -c "import os, raftlock, report; report.add_line(raftlock.Client(), os.environ['LINE'])"`
)

// useDjango copies the recipe into an application with these settings, and returns the recipe's blocks.
func (p *project) useDjango(settings string) []string {
	code := blocks(p.t, recipes, "Django", 2)
	p.usePython()
	p.copyApplication("django")
	p.env = append(p.env, "DJANGO_SETTINGS_MODULE="+settings)
	p.succeeds(`psql -c "DROP TABLE reports";` + django + "makemigrations shop; cp fence.sql shop/migrations")
	p.write("shop/migrations/0002_fence.py", code[0])
	p.write("report.py", code[1])
	return code
}

func followDjangoWithTwoDatabases(p *project) {
	p.useDjango("two_databases")
	p.installs(django + "migrate;" + django + "migrate --database reports")
	p.changesUntilStale(p.pg, djangoAddsLine, "a", "RuntimeError: "+staleToken)
	p.losesNoUpdate(p.pg, djangoAddsLine)
	p.refusesAtOnce(p.pg, strings.Replace(djangoAddsLine, "report.add_line", "from django.db import transaction; "+
		"transaction.atomic('reports')(report.add_line)", 1), "durable atomic block cannot be nested")
}

func followDjango(p *project) {
	code := p.useDjango("settings")
	p.installs(django + "migrate")

	const run = djangoAddsLine
	p.succeeds("LINE=first " + run)
	p.hasLine(p.pg, "reports", "first", "a call on an empty table")
	p.changesUntilStale(p.pg, run, "a", "RuntimeError: "+staleToken)
	p.changesUntilStale(p.pg, "BINDING=server "+run, "a", "RuntimeError: "+staleToken)
	const caller = `"$PYTHON" callers.py `
	p.refusesAtOnce(p.pg, caller+"view", "durable atomic block cannot be nested")
	p.refusesAtOnce(p.pg, caller+"no-autocommit", "needs autocommit")
	p.succeeds(caller + "test-case")
	p.changesUntilStale(p.pg, caller+"marked-views", "aaaa", "RuntimeError: "+staleToken)
	p.losesNoUpdate(p.pg, run)

	p.startLaggingReplica()
	const withReplica = "DJANGO_SETTINGS_MODULE=replica " + run
	p.losesNoUpdate(p.pg, withReplica)
	p.writeChanged("report.py", code[1], ".using(db)", "")
	p.losesAnUpdate(p.pg, withReplica)

	p.env = append(p.env, "LINE=a")
	p.writeChanged("report.py", code[1], "transaction.atomic(db), ", "")
	p.fails(run, noTransaction)
	p.fails("BINDING=server "+run, noTransaction)
	p.fails(django+"flush --no-input --traceback", `TRUNCATE on "reports" has no fence`)
}

func followSQLAlchemy(p *project) {
	code := blocks(p.t, recipes, "SQLAlchemy and Alembic", 3)
	p.usePython()
	p.copyApplication("sqlalchemy")
	p.env = append(p.env, "DATABASE_URL=postgresql+psycopg://")
	const alembic, revision = `"$PYTHON" -m alembic `, "migrations/versions/fence.py"
	p.succeeds(alembic + "init migrations; cp fence.sql migrations/versions")
	env := "from alembic import context\nfrom models import Base, engine\nconnection, target_metadata = engine.connect(), Base.metadata\n" +
		code[1] + "with context.begin_transaction():\n    context.run_migrations()\n"
	p.write("migrations/env.py", env)
	migration := code[0] + "revision, down_revision = 'fence', None\n"
	p.write(revision, migration)
	p.installs(alembic + "upgrade head")
	p.succeeds(alembic + "check")
	p.writeChanged("migrations/env.py", env, "include_name=", "#")
	p.fails(alembic+"check", "'remove_table', Table('raftlock_tokens'")

	p.writeChanged(revision, migration, `op.execute(Path(__file__).with_name("fence.sql")`, `for name in "table.sql", "procedure.sql": op.execute(Path(name)`)
	p.installsInMySQL(`DATABASE_URL="mysql+pymysql://app@/shop?unix_socket=$MYSQL_SOCKET" ` + alembic + "upgrade head")

	const caller = `"$PYTHON" callers.py `
	p.write("report.py", code[2])
	p.succeeds("LINE=first " + caller + "scoped")
	p.hasLine(p.pg, "reports", "first", "a call on an empty table")
	p.createNote()
	for _, way := range []string{
		"after-a-query", "in-the-connections-transaction", "flask-after-a-query", "with-a-changed-note", "with-a-new-note", "with-a-deleted-note",
	} {
		p.refusesAtOnce(p.pg, caller+way, "RuntimeError: commit before")
		p.hasLine(p.pg, "notes", "earlier", way)
	}
	p.succeeds("LINE=a " + caller + "before-a-change")
	p.hasLine(p.pg, "notes", "later", "a change after the call")
	p.startLaggingReplica()
	for _, way := range []string{"after-a-commit", "scoped", "binds", "replica", "lenient-replica", "flask"} {
		p.changesUntilStale(p.pg, caller+way, "a", "RuntimeError: "+staleToken)
		p.losesNoUpdate(p.pg, caller+way)
	}

	p.fails("LINE=a "+caller+"flush-only-router", "read-only transaction")
	p.writeChanged("report.py", code[2]+"from models import engine\n", "session.get_bind(Report.__mapper__, clause=update(Report))", "engine")
	p.losesNoUpdate(p.pg, caller+"flush-only-router")

	p.writeChanged("report.py", code[2], ", populate_existing=True", "")
	p.losesAnUpdate(p.pg, caller+"after-a-commit")
	// Here the router still decides where the row is read.
	const pinned, routed = "lambda *args, **kwargs: primary", "lambda mapper=None, clause=None: type(session).get_bind(session, mapper, clause) if mapper else primary"
	p.writeChanged("report.py", code[2], pinned, routed)
	p.losesAnUpdate(p.pg, caller+"replica")
	p.writeChanged("report.py", code[2], "session.add(", "session.commit(); session.add(")
	p.fails("LINE=a "+caller+"after-a-commit", "closed transaction")
}

// TestFencingPage runs the recipe's migration.
func followKnexWrite(p *project) {
	code := blocks(p.t, recipes, "knex", 2)[1]
	p.useNode("pg@8.23.1 knex@3.3.0")
	p.copyApplication("knex")
	p.write("report.mjs", code)
	p.succeeds("psql --set ON_ERROR_STOP=1 -f fence.sql")

	const run = "node caller.mjs"
	p.changesUntilStale(p.pg, run, "a", "Error: "+staleToken)
	p.refusesAtOnce(p.pg, run+" in-a-transaction", "Error: commit before you call")
	p.losesNoUpdate(p.pg, run)
	const lock, read = "await client.withLock", "const early = await knex('reports').first();"
	p.writeChanged("report.mjs", p.changed(code, lock, read+lock), "report.line", "early.line")
	p.losesAnUpdate(p.pg, run)
	p.writeChanged("report.mjs", code, "trx('reports')", "knex('reports')")
	p.fails("LINE=a "+run, noFence)
}

// The program is built with a copy of go.mod, so that the module needs no driver.
func followPgx(p *project) {
	code := blocks(p.t, recipes, "pgx", 2)
	p.copyApplication("pgx")
	p.write("report.go", code[1])
	const build = `go -C "$TREE" build -modfile="$PWD/app.mod" -mod=mod -buildvcs=false -ldflags=-w -o "$PWD/app" "$PWD"/*.go;`
	p.succeeds(`cat "$TREE/go.mod" require.txt >app.mod; cp "$TREE/go.sum" app.sum;` + build + `go -C "$TREE" vet -modfile="$PWD/app.mod" "$PWD"/*.go`)
	p.installs("mkdir migrations\n" + code[0] + `./app pgx ""`)
	p.installsInMySQL("cp table.sql fence.sql\n" + code[0] + "mv migrations/0000{2,1}_fence.sql; cp procedure.sql fence.sql\n" + code[0] +
		`./app mysql "app@unix($MYSQL_SOCKET)/shop?parseTime=true"`)

	p.changesUntilStale(p.pg, "./app", "a", staleToken)
	p.losesNoUpdate(p.pg, "./app")
	const lock, read = "	lock, err := ", `	var early string; _ = pool.QueryRow(ctx, "SELECT line FROM reports").Scan(&early)` + "\n"
	p.writeChanged("report.go", p.changed(code[1], lock, read+lock), "text+line", "early+line")
	p.succeeds(build)
	p.losesAnUpdate(p.pg, "./app")
	p.writeChanged("report.go", code[1], "tx.Exec", "pool.Exec")
	p.fails(build+"./app", noTransaction)
}

func followSpring(p *project) {
	code := blocks(p.t, recipes, "Spring", 2)
	p.useJava(append(p.mariaDBDriver(), "target/dependency/*")...)
	p.copyApplication("spring")
	p.write("Reports.java", code[1])
	const schedule = `@Scheduled(cron = "*/20 * * * * *", zone = "UTC")`
	p.writeChanged("Jobs.java", blocks(p.t, "spring.md", "ShedLock", 2)[0], schedule, "@org.springframework.transaction.annotation.Transactional")
	const build = "javac -proc:none -Xlint:all,-path,-classfile,-auxiliaryclass -Werror *.java;"
	p.succeeds(`mvn --batch-mode -Dmaven.repo.local="$TREE/.bin/maven" dependency:copy-dependencies;` + build)
	url := "'jdbc:postgresql://" + relay(p.t, p.pg.Socket) + "/postgres?user=app'"
	run := "java App " + url
	p.installs(code[0] + run + " fence-changelog.sql")
	p.installsInMySQL("for part in table procedure; do cp $part.sql fence.sql\n" + code[0] + "mv fence-changelog.sql $part.sql; done\n" +
		`java App "$JDBC_URL" table.sql procedure.sql`)

	p.changesUntilStale(p.pg, run, "a", staleToken)
	p.refusesAtOnce(p.pg, "java -DinTransaction=true App "+url, "commit before you call")
	p.losesNoUpdate(p.pg, run)
	const lock, read = "try (Lock lock", `String early = jdbc.queryForObject("SELECT line FROM reports", String.class);`
	readsEarly := p.changed(p.changed(code[1], lock, read+lock), "lock.token(), line", "lock.token(), early + line")
	p.writeChanged("Reports.java", readsEarly, "text + line", "line")
	p.succeeds(build)
	p.losesAnUpdate(p.pg, run)
	p.writeChanged("Reports.java", code[1], "transactions.executeWithoutResult(status -> write(lock.token(), line))", "write(lock.token(), line)")
	p.fails(build+run, noTransaction)

	// This comes last, because the lock then stays taken for its minimum time.
	p.succeeds("java Report " + url + " | grep 'committed with token'")
}

func followMariaDB(p *project) {
	code := blocks(p.t, recipes, "JDBC with MariaDB", 1)[0]
	p.useJava(p.mariaDBDriver()...)
	p.copyApplication("jdbc")
	p.installsInMySQL(blocks(p.t, reference, "MySQL and MariaDB", 1)[0])
	p.write("Report.java", code)
	const build, afterAQuery = "javac -Xlint:all,-path -Werror *.java", `java Caller "SELECT * FROM reports"`
	p.succeeds(build)
	for _, program := range []string{afterAQuery, `java Caller "UPDATE reports SET line = 'unsaved'"`} {
		p.refusesAtOnce(p.maria, program, "while a transaction is in progress")
	}
	p.losesNoUpdate(p.maria, afterAQuery+" COMMIT")
	p.succeeds(`LINE=a java Caller "SET wait_timeout = 500" | grep -x 'wait_timeout 500'`)

	// The idle limit does not apply to the wait for the lock, but ends a stalled transaction.
	brief := p.changed(code, "wait_timeout = 10", "wait_timeout = 2")
	p.write("Report.java", brief)
	b := p.blockCallers()
	b.queue("java Report.java")
	<-time.After(3 * time.Second)
	b.release()
	p.emptyReport(p.maria)
	p.writeChanged("Report.java", brief, "db.commit();", "Thread.sleep(4000); db.commit();")
	p.fails("java Report.java", "SQLNonTransientConnectionException")
	p.hasLine(p.maria, "reports", "", "a stall")

	p.writeChanged("Report.java", code, "SET TRANSACTION READ WRITE", "DO 0")
	p.succeeds(build)
	p.losesAnUpdate(p.maria, afterAQuery)
}

// relay returns a loopback address for a Unix socket, which PostgreSQL's JDBC driver cannot use.
func relay(t *testing.T, socket string) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	var all sync.WaitGroup
	t.Cleanup(func() {
		_ = listener.Close()
		all.Wait()
	})
	forward := func(to, from net.Conn) {
		_, _ = io.Copy(to, from)
		_ = to.Close()
	}
	all.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			server, err := net.Dial("unix", socket)
			if err != nil {
				t.Error(err)
				_ = client.Close()
				continue
			}
			all.Go(func() { forward(server, client) })
			all.Go(func() { forward(client, server) })
		}
	})
	return listener.Addr().String()
}
