package sqltest

import (
	"database/sql"
	"testing"

	_ "github.com/lib/pq"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
)

// postgres starts a server of its own, and returns a connection pool.
func postgres(t *testing.T) *sql.DB {
	t.Helper()
	devagent.FindServers()
	db, err := sql.Open("postgres", "host="+devagent.StartPostgres(t)+" user=admin dbname=postgres sslmode=disable")
	devagent.Must(t, err)
	t.Cleanup(func() { _ = db.Close() })
	return db
}
