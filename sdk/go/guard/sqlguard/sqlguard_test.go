package sqlguard

import (
	"os/exec"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
)

// The module sqltest tests this package on real databases, but their drivers take minutes to
// compile. So this test tries the statements on the SQLite of Python's standard library.
func TestStatements(t *testing.T) {
	const script = `
import sqlite3, sys
schema, accept = sys.argv[1:]
db = sqlite3.connect(":memory:")
db.execute(schema)
db.execute(schema)
for resource, token in ("a", 7), ("a", 7), ("a", 9), ("a", 8), ("b", 8), ("a", 9):
    print(db.execute(accept, {"1": resource, "2": token}).rowcount, end=" ")
`
	python, _ := devagent.Python(t, "../../../..")
	out, err := exec.Command(python, "-c", script, Schema, Accept).CombinedOutput()
	if want := "1 1 1 0 1 1 "; err != nil || string(out) != want {
		t.Errorf("rows changed: %s, %v; want %s", out, err, want)
	}
}
