package sqlguard

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"testing"

	"github.com/raftlock/raftlock/sdk/go/guard"
	"github.com/raftlock/raftlock/sdk/go/internal/reused"
)

// refusing is a database that has seen the token 9 for every resource, and changes no row.
type refusing struct{ driver.Connector }

func (r refusing) Connect(context.Context) (driver.Conn, error) { return r, nil }
func (r refusing) Begin() (driver.Tx, error)                    { return r, nil }
func (r refusing) Prepare(string) (driver.Stmt, error)          { return r, nil }
func (r refusing) Query([]driver.Value) (driver.Rows, error)    { return r, nil }
func (refusing) Exec([]driver.Value) (driver.Result, error)     { return driver.RowsAffected(0), nil }
func (refusing) NumInput() int                                  { return -1 }
func (refusing) Columns() []string                              { return []string{"token"} }
func (refusing) Next(row []driver.Value) error                  { row[0] = int64(9); return nil }
func (refusing) Commit() error                                  { return nil }
func (refusing) Rollback() error                                { return nil }
func (refusing) Close() error                                   { return nil }

func TestStaleErrorCopiesTheName(t *testing.T) {
	db := sql.OpenDB(refusing{})
	defer func() { _ = db.Close() }()
	tx, err := db.BeginTx(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = tx.Rollback() }()
	var m reused.Memory
	err = Check(t.Context(), tx, m.String("order"), 8)
	m.Overwrite()
	if stale, ok := errors.AsType[*guard.StaleError](err); !ok || stale.Resource != "order" {
		t.Errorf("%v, with the details %+v", err, stale)
	}
}
