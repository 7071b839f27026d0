package structure

import (
	"go/ast"
	"strings"
	"testing"
)

// A skipped test looks as if it had passed. So only package needs skips tests: it says so, and
// fails CI.
func TestNoTestIsSkipped(t *testing.T) {
	for _, f := range mustGoFiles(t) {
		if !f.test {
			continue
		}
		ast.Inspect(f.syntax, func(n ast.Node) bool {
			s, ok := n.(*ast.SelectorExpr)
			if ok && (strings.HasPrefix(s.Sel.Name, "Skip") && s.Sel.Name != "SkipDir" && s.Sel.Name != "SkipAll") {
				if x, ok := s.X.(*ast.Ident); ok && (x.Name == "t" || x.Name == "b" || x.Name == "f") {
					t.Errorf("%s: %s.%s: say what the test needs with package tests/helpers/needs", fset.Position(s.Pos()), x.Name, s.Sel.Name)
				}
			}
			return true
		})
	}
}
