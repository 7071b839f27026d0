package structure

import (
	"go/ast"
	"regexp"
	"strings"
	"testing"
)

// A test that waits for a step would never run if no step had its group, or if tools/marked.sh did not find it.
func TestEveryGroupHasAStep(t *testing.T) {
	var steps []byte
	for _, file := range []string{"tests/steps.sh", "Makefile", "tools/make/lint.mk"} {
		text := read(t, file)
		steps = append(steps, text...)
	}
	isMark := regexp.MustCompile(`^(Only|Also)(Package)?$`)
	for _, f := range mustGoFiles(t) {
		for _, decl := range f.syntax.Decls {
			function, ok := decl.(*ast.FuncDecl)
			if !ok {
				continue
			}
			for node := range ast.Preorder(function) {
				call, ok := node.(*ast.CallExpr)
				if !ok {
					continue
				}
				if s, ok := call.Fun.(*ast.SelectorExpr); !ok || !isMark.MatchString(s.Sel.Name) {
					continue
				}
				for _, arg := range call.Args[1:] {
					group, ok := arg.(*ast.BasicLit)
					if !ok || !strings.HasPrefix(function.Name.Name, "Test") || !regexp.MustCompile(`marked(\.sh)? `+strings.Trim(group.Value, `"`)+`\s`).Match(steps) {
						t.Errorf("%s: name a group that tests/steps.sh runs, in the test itself", fset.Position(call.Pos()))
					}
				}
			}
		}
	}
}
