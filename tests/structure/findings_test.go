package structure

import (
	"go/ast"
	"go/token"
	"slices"
	"testing"

	"github.com/raftlock/raftlock/internal/finding"
)

// The compiler cannot count the values of a finding, and does not notice a row that nobody reports.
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
			if method, ok := call.Fun.(*ast.SelectorExpr); ok && rows[nameOfRow(method.X)] != nil {
				name := nameOfRow(method.X)
				want := rows[name].Names()
				if method.Sel.Name == "New" && len(call.Args) != len(want) || method.Sel.Name == "Each" && len(want) != 1 {
					t.Errorf("%s: finding.%s needs the values %q", f.path, name, want)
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
