// Package mutant takes safety rules out of the product, one at a time, so that tests can
// show that they notice. The product knows nothing of this.
//
// For each rule there is a file testdata/mutants/RULE.diff, in the directory of the package
// whose test notices. For example, fsm/testdata/mutants/fsm-term.diff:
//
//	An entry made under another term than the log's is void (design section 4, I8).
//	test: ^TestStories$/^terms$
//
//	fsm/state.go
//	-	if entry == nil || entry.Term != term {
//	+	if entry == nil || entry.Term != term && !ruleOff("fsm-term") {
//
// The first line is the rule. The second line is the pattern, as "go test -run" takes it,
// of the test that must pass with the rule and fail without it. Then come the edits. Each
// has the path of a source file, and lines like those of a diff: "-" lines are replaced by
// "+" lines, and lines that begin with a space only help to find the place. The "-" lines
// and those with a space must be in the file exactly once, in this order.
//
// If the test can pass without the rule by chance, a line after the pattern says why, as in
// "retry: the right server can win the election anyway". Only such a mutant is tried again.
//
// All edits are made at once, in copies of the source files that the compiler gets instead
// (go build -overlay). ruleOff reports whether the variable RAFTLOCK_MUTANT names the
// rule. So a package is compiled once for all of its rules, and not once for each.
//
// "make mutants" goes through the rules and runs their tests.
package mutant
