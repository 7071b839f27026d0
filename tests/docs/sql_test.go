package docs

import (
	"maps"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
)

var (
	// update finds an UPDATE in running text or in a comment, even one that is cut short.
	update = regexp.MustCompile("(?m)(?:^|`|\t|  |: )(UPDATE [^`\n]*)")
	// parameter finds a column that is set to a parameter, or compared with one.
	parameter = regexp.MustCompile(`(\w+) (=|<=) (?:\?|:\w+|\$\d)`)
)

// lateWrites runs a statement with the tokens 8, 7, 8 and 9, and prints how many rows each has changed.
const lateWrites = `
import sqlite3, sys
table, columns, statement = sys.argv[1:]
db = sqlite3.connect(":memory:")
db.execute(f"CREATE TABLE {table} ({columns})")
db.execute(f"INSERT INTO {table} DEFAULT VALUES")
print(*(db.execute(statement, {"token": token}).rowcount for token in (8, 7, 8, 9)))
`

// Readers copy these statements to fence their writes. Other SQL is in blocks of Python, which are run.
func TestEveryUpdateFences(t *testing.T) {
	python, _ := devagent.Python(t, root)
	found := 0
	for _, page := range append(pages(t), "sdk/go/README.md", "sdk/python/README.md", "sdk/node/README.md", "sdk/java/README.md",
		"sdk/go/guard/doc.go", "sdk/python/src/raftlock/_guard.py") {
		for _, m := range update.FindAllStringSubmatch(read(t, page), -1) {
			found++
			columns := map[string]bool{}
			statement := parameter.ReplaceAllStringFunc(m[1], func(use string) string {
				p := parameter.FindStringSubmatch(use)
				columns[p[1]+" DEFAULT 0"] = true
				if p[1] == "token" {
					return "token " + p[2] + " :token"
				}
				return p[1] + " = 0"
			})
			table := strings.Fields(statement)[1]
			out, err := ends(exec.Command(python, "-c", lateWrites, table, strings.Join(slices.Sorted(maps.Keys(columns)), ", "), statement))
			if err != nil || string(out) != "1 0 1 1\n" {
				t.Errorf("%s: %s does not fence: %v\n%s", page, m[1], err, out)
			}
		}
	}
	if found < 3 { // docs/fencing-reference.md, and the guards for Go and Python
		t.Errorf("only %d statements found", found)
	}
}
