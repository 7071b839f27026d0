// Package sqlguard checks fencing tokens in the database that they protect, in the transaction
// that writes. It works with PostgreSQL and SQLite, and needs only database/sql.
//
// In PostgreSQL, prefer the fence of docs/fencing.md, which also exists for MySQL and Redis. Check
// orders all transactions of a resource, even one holder's, and a former holder that stalls in its
// transaction blocks the next one without limit. The fence orders only holders, and ends such a
// transaction. The two use the same table, and exclude each other.
//
// So you can move to the fence one program at a time. Meanwhile, call Check at the isolation level
// "read committed", or it can miss a fenced holder's last commit. Add the fence's trigger last,
// because it refuses writes that follow only a Check.
//
//	tx, err := db.BeginTx(ctx, nil)
//	...
//	defer tx.Rollback()
//	if err := sqlguard.Check(ctx, tx, "nightly-report", token); err != nil {
//		return err // guard.ErrStale: the guard has seen a higher token
//	}
//	... // write with tx
//	return tx.Commit()
//
// The table raftlock_tokens has the highest token of each resource. Create it once, with Schema.
// Use one resource for one lock: tokens of different locks cannot be compared.
//
// Programs that do not use database/sql can send the same two statements, Schema and Accept.
//
// # What it promises
//
// Once a transaction with a token has been committed, every Check with a lower token for that
// resource fails, also after a restart of the database. From Check to the end of the transaction,
// every other Check for that resource waits, or fails because the database does not let it wait.
// So a write with a lower token cannot come after one with a higher token.
//
// # What it does not promise
//
// A transaction that is rolled back leaves no token behind. If what you write depends on what you
// read, call Check before you read, in the same transaction.
//
// # Errors of the database
//
// Concurrent transactions can conflict, as with any other write. Retry the transaction: Check then
// tells whether the token is still valid. In PostgreSQL a conflict is SQLSTATE 40001 with the
// isolation levels "repeatable read" and "serializable". In SQLite it is SQLITE_BUSY; make Check
// the first statement of the transaction, and set a busy_timeout, so that it waits instead.
package sqlguard

import (
	"context"
	"database/sql"
	"fmt"
	"math"
	"strings"

	"github.com/raftlock/raftlock/sdk/go/guard"
)

const (
	// Schema creates the table, unless it exists.
	Schema = `CREATE TABLE IF NOT EXISTS raftlock_tokens (resource TEXT PRIMARY KEY, token BIGINT NOT NULL)`

	// Accept remembers the token $2 for the resource $1, unless a higher one was seen. It changes
	// one row if the token is good, and none if it is stale. In the second case, roll back.
	Accept = `INSERT INTO raftlock_tokens (resource, token) VALUES ($1, $2)
ON CONFLICT (resource) DO UPDATE SET token = excluded.token WHERE raftlock_tokens.token <= excluded.token`

	highest = `SELECT token FROM raftlock_tokens WHERE resource = $1`
)

// Check accepts the token if no higher one was seen for the resource, and remembers it when tx is
// committed. Otherwise it returns a *guard.StaleError, which is a guard.ErrStale; roll back then.
// Other errors: guard.ErrInvalid, and those of the database.
func Check(ctx context.Context, tx *sql.Tx, resource string, token uint64) error {
	switch {
	case resource == "":
		return fmt.Errorf("check %q: %w: the resource name must not be empty", resource, guard.ErrInvalid)
	case token == 0 || token > math.MaxInt64:
		return fmt.Errorf("check %q: %w: the token must be 1 to %d, got %d", resource, guard.ErrInvalid, int64(math.MaxInt64), token)
	}
	accepted, err := tx.ExecContext(ctx, Accept, resource, int64(token))
	if err != nil {
		return fmt.Errorf("check %q: %w", resource, err)
	}
	rows, err := accepted.RowsAffected()
	if err != nil {
		return fmt.Errorf("check %q: %w", resource, err)
	}
	if rows > 0 {
		return nil
	}
	stale := &guard.StaleError{Resource: strings.Clone(resource), Token: token}
	if err := tx.QueryRowContext(ctx, highest, resource).Scan(&stale.Highest); err != nil {
		return fmt.Errorf("check %q: %w", resource, err)
	}
	return fmt.Errorf("check %q: %w", resource, stale)
}
