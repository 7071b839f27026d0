package structure

import (
	"go/ast"
	"slices"
	"testing"
)

// pure lists the packages that only compute: they have no clock, no goroutine and no
// I/O.
var pure = []string{"fsm/...", "agent/lease/...", "agent/local/policy", "internal/names"}

// The core gets its clock from its caller (design section 5). This way each host of a
// simulated cluster can have its own clock.
func TestCoreReadsNoClock(t *testing.T) {
	clock := []string{"After", "AfterFunc", "NewTicker", "NewTimer", "Now", "Since", "Sleep", "Tick", "Until"}
	inspectCore(t, func(n ast.Node) {
		if x, name := selector(n); x == "time" && slices.Contains(clock, name) {
			t.Errorf("%s uses time.%s: its clock is handed in", fset.Position(n.Pos()), name)
		}
	})
}

// If the state machine started a goroutine, two replicas could become different. If
// package lease started one, nobody would wait for it to end.
func TestCoreStartsNoGoroutine(t *testing.T) {
	inspectCore(t, func(n ast.Node) {
		if _, ok := n.(*ast.GoStmt); ok {
			t.Errorf("%s starts a goroutine: the core runs on its caller's", fset.Position(n.Pos()))
		}
	})
}

// inspectCore calls look for every syntax node in the hand-written production code of
// the core.
func inspectCore(t *testing.T, look func(ast.Node)) {
	t.Helper()
	for _, f := range mustGoFiles(t) {
		if f.test || f.generated || !matchesAny(f.dir, pure) {
			continue
		}
		ast.Inspect(f.syntax, func(n ast.Node) bool {
			if n != nil {
				look(n)
			}
			return true
		})
	}
}

// selector returns the two parts of an expression "x.name" where x is a single word.
func selector(n ast.Node) (x, name string) {
	s, ok := n.(*ast.SelectorExpr)
	if !ok {
		return "", ""
	}
	id, ok := s.X.(*ast.Ident)
	if !ok {
		return "", ""
	}
	return id.Name, s.Sel.Name
}
