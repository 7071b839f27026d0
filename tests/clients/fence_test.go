package clients

import (
	"crypto/rand"
	"fmt"
	"slices"
	"strings"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
)

func fenceWrite(r reader, s section) {
	r = r.withPostgres()
	r.terminal(s.code("sh")).exits(0)
	e := r.save(s)
	r.start(e).exits(0, e.output...)
	if r.mistakes != nil {
		r.mistakes(r, e)
		r.write(e.file, e.source)
	}

	// To the database, this is a later holder that has written before the program does.
	r.terminal(`psql -c "BEGIN; SELECT raftlock_fence('report', 9007199254740992); COMMIT"`).exits(0)
	r.start(e).exits(1, "the token is stale$")
	r.terminal(`psql --no-psqlrc -At -c "SELECT line FROM reports"`).exits(0, `\Aall is well\n\z`)

	if r.pauses != nil { // that section goes on with this database
		handleRequests(r, readSection(r.t, guide(r.client), "Handle a request"))
	}
}

// withPostgres gives the reader an empty database, as an ordinary user. JDBC needs TCP.
func (r reader) withPostgres() reader {
	const port = "7954" // a developer's own server may have 5432 on all addresses
	host, password := devagent.OwnAddress(), rand.Text()
	socketDir := devagent.StartPostgres(r.t, "listen_addresses="+host, "port="+port)
	r.env = append(slices.Clone(r.env), "PGHOST="+host, "PGPORT="+port, "PGUSER=app", "PGPASSWORD="+password, "PGDATABASE=postgres", "PGSSLMODE=disable",
		fmt.Sprintf("JDBC_URL=jdbc:postgresql://%s:%s/postgres?user=app&password=%s", host, port, password))
	r.run("psql", "--host", socketDir, "--port", port, "--username=admin", "--dbname=postgres",
		"-c", "CREATE USER app PASSWORD '"+password+"'; GRANT CREATE ON SCHEMA public TO app")
	return r
}

// The function refuses its caller's transaction, and does not first wait for the lock.
func pythonPostgresMistakes(r reader, e example) {
	lock, _ := r.hold("report")
	r.write(e.file, strings.NewReplacer("autocommit=True", "", "    try:", "    db.execute('SELECT 1')\n    try:").Replace(e.source))
	r.start(e).exits(1, "RuntimeError: commit before you call")
	must(r.t, lock.Unlock(r.t.Context()))
}

func nodePostgresMistakes(r reader, e example) {
	const insert, noFence = "await db.query('INSERT", `INSERT on "reports" has no fence`
	fails := func(message string, edits ...string) {
		r.t.Helper()
		r.write(e.file, strings.NewReplacer(edits...).Replace(e.source))
		r.start(e).exits(1, message)
	}
	fails("protects nothing outside a transaction", "await db.query('BEGIN');", "")
	fails(noFence, insert, "await pool.query('INSERT")

	// After the idle limit, the write fails in the ordinary way. Without the listener, the process dies before it.
	stall := []string{"$2)'", `$2, \'1 ms\')'`, insert, "await new Promise((closed) => db.once('end', closed));" + insert}
	fails("is not queryable", stall...)
	fails("Unhandled 'error' event", append(stall, "pool.on('connect'", "//")...)
}
