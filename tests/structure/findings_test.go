package structure

import (
	"go/ast"
	"go/token"
	"slices"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/internal/finding"
)

// The compiler does not know the names in a row's text, and does not notice a row that nobody reports.
func TestFindingsGetTheirValues(t *testing.T) {
	rows := rowsOfFindings(t)
	used := map[string]bool{}
	for _, f := range mustGoFiles(t) {
		ast.Inspect(f.syntax, func(n ast.Node) bool {
			if name := nameOfRow(n); name != "" && !f.test {
				used[name] = true
			}
			call, ok := n.(*ast.CallExpr)
			if !ok {
				return true
			}
			if method, ok := call.Fun.(*ast.SelectorExpr); ok && method.Sel.Name == "New" && rows[nameOfRow(method.X)] != nil {
				row, given := rows[nameOfRow(method.X)], finding.Values{}
				if values, ok := call.Args[0].(*ast.CompositeLit); ok {
					for _, pair := range values.Elts {
						given[strings.Trim(pair.(*ast.KeyValueExpr).Key.(*ast.BasicLit).Value, `"`)] = ""
					}
				}
				if text := finding.Sentence(row.New(given)); strings.Contains(text, "{") {
					t.Errorf("%s: a value is missing in %q", f.path, text)
				}
			}
			return true
		})
	}
	for name := range rows {
		if !used[name] {
			t.Errorf("nothing reports finding.%s", name)
		}
	}
}

// nameOfRow returns X for the expression finding.X, and "" for any other node.
func nameOfRow(n ast.Node) string {
	if s, ok := n.(*ast.SelectorExpr); ok {
		if pkg, ok := s.X.(*ast.Ident); ok && pkg.Name == "finding" {
			return s.Sel.Name
		}
	}
	return ""
}

// rowsOfFindings returns the rows by the names of their variables, which table.go declares in the table's order.
func rowsOfFindings(t *testing.T) map[string]*finding.Row {
	files := mustGoFiles(t)
	var names []string
	for _, d := range files[slices.IndexFunc(files, func(f *goFile) bool { return f.path == "internal/finding/table.go" })].syntax.Decls {
		if d, ok := d.(*ast.GenDecl); ok && d.Tok == token.VAR {
			for _, spec := range d.Specs {
				names = append(names, spec.(*ast.ValueSpec).Names[0].Name)
			}
		}
	}
	if len(names) != len(finding.Table) {
		t.Fatalf("internal/finding/table.go has %d variables, but the table has %d rows", len(names), len(finding.Table))
	}
	rows := map[string]*finding.Row{}
	for i, name := range names {
		rows[name] = finding.Table[i]
	}
	return rows
}
