package docs

import (
	"fmt"
	"go/ast"
	"go/constant"
	"go/parser"
	"go/token"
	"go/types"
	"regexp"
	"testing"
	"time"
)

// bindings has values for the names in an expression.
type bindings map[string]any

var (
	qualifiedName = regexp.MustCompile(`[A-Za-z][\w.]*`)
	timeUnits     = bindings{
		"time.Duration": "int64", "time.Millisecond": int64(time.Millisecond), "time.Second": int64(time.Second),
		"time.Minute": int64(time.Minute), "time.Hour": int64(time.Hour),
	}
)

// sourceValue evaluates what a Go file assigns to a constant, or to a field in a literal.
// That lets a test compare a page with a limit that is not exported.
func sourceValue(t *testing.T, file, name string, known ...bindings) int {
	t.Helper()
	expr := qualifiedName.ReplaceAllStringFunc(assignedTo(t, file, name), func(word string) string {
		for _, b := range append(known, timeUnits) {
			if value, ok := b[word]; ok {
				return fmt.Sprint(value)
			}
		}
		return word
	})
	result, err := types.Eval(token.NewFileSet(), nil, token.NoPos, "int64("+expr+")")
	if err != nil || result.Value == nil {
		t.Fatalf("%s: cannot evaluate %s = %s (%v): give this test the values of the names in it", file, name, expr, err)
	}
	value, _ := constant.Int64Val(result.Value)
	return int(value)
}

func assignedTo(t *testing.T, file, name string) string {
	t.Helper()
	tree, err := parser.ParseFile(token.NewFileSet(), file, read(t, file), parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	var found []ast.Expr
	for node := range ast.Preorder(tree) {
		switch node := node.(type) {
		case *ast.ValueSpec:
			for i, value := range node.Values {
				if node.Names[i].Name == name {
					found = append(found, value)
				}
			}
		case *ast.KeyValueExpr:
			if types.ExprString(node.Key) == name {
				found = append(found, node.Value)
			}
		}
	}
	if len(found) != 1 {
		t.Fatalf("%s sets %s %d times, want once: if it has moved, change this test", file, name, len(found))
	}
	return types.ExprString(found[0])
}
