package needs

// A group is a set of tests that a step of tests/steps.sh runs with the same settings. tools/marked.sh finds a group's
// tests in the source, so the calls in this file must stand in the test itself, or in TestMain.

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"testing"
)

// Only leaves a test to the steps that run these groups. It also runs if -run selects it.
func Only(t *testing.T, groups ...string) {
	t.Helper()
	if !selected() {
		t.Skipf("tests/steps.sh runs it in the groups %q: run it with -run '^%s$'", groups, regexp.QuoteMeta(t.Name()))
	}
	Slow(t)
}

// OnlyPackage is Only for all tests of a package. It is called like SlowPackage.
func OnlyPackage(m *testing.M, group string) {
	flag.Parse()
	if !selected() && testFlag("list") == "" && testFlag("bench") == "" {
		fmt.Printf("tests/steps.sh runs this package in the group %q: run it with -run NAME, or with -run . and -timeout 1h.\n", group)
		os.Exit(0)
	}
	SlowPackage(m)
}

// Also lets the steps that run these groups run a test again, with other seeds, sizes or flags.
func Also(*testing.T, ...string) {}

// AlsoPackage is Also for all tests of a package.
func AlsoPackage(*testing.M, string) {}
