package needs

import (
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path"
	"reflect"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"testing"
)

// slowVariable asks for the second tier. The Makefile sets it, and tools/test.sh turns it off for the first tier.
const slowVariable = "RAFTLOCK_SLOW"

// onlyQuick is true if SlowPackage has set -run, and not the user.
var onlyQuick bool

// slowWanted reports whether the variable asks for the second tier, or -run selects tests.
func slowWanted() bool {
	if text := os.Getenv(slowVariable); text != "" {
		wanted, err := strconv.ParseBool(text)
		if err != nil {
			fmt.Fprintf(os.Stderr, "%s is %q: use 1 to run all slow tests, or 0 for only those that -run selects\n", slowVariable, text)
			os.Exit(2)
		}
		if wanted {
			return true
		}
	}
	return selected()
}

// selected reports whether the user has selected tests with -run.
func selected() bool { return !onlyQuick && testFlag("run") != "" }

// Slow moves the test to the second tier. It runs only if -run selects it, or RAFTLOCK_SLOW is 1.
// Go does not cache its result, so it may build and start programs.
func Slow(t testing.TB) {
	t.Helper()
	if _, isBenchmark := t.(*testing.B); !isBenchmark && !slowWanted() {
		t.Skipf("slow: run it with -run '^%s$', or with %s=1", regexp.QuoteMeta(t.Name()), slowVariable)
	}
	if err := os.Remove(testFlag(inputLogFlag)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		t.Fatal(err)
	}
}

// Long is Slow for a test that -short always leaves out. The race detector runs with -short.
func Long(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skipf("too long for -short: run it without that flag, and with -run '^%s$'", regexp.QuoteMeta(t.Name()))
	}
	Slow(t)
}

// SlowPackage is Slow for all tests of a package except the quick ones. If the second tier is not wanted,
// it runs those, without the setup that follows, and exits. A helper process must not call it.
//
//	func TestMain(m *testing.M) {
//		needs.SlowPackage(m)
//		// Build programs here.
//		m.Run()
//	}
func SlowPackage(m *testing.M, quick ...func(*testing.T)) {
	flag.Parse()
	if slowWanted() {
		setFlag("test."+inputLogFlag, "")
		return
	}
	if testFlag("list") != "" {
		os.Exit(m.Run())
	}
	var names []string
	for _, test := range quick {
		qualified := runtime.FuncForPC(reflect.ValueOf(test).Pointer()).Name()
		names = append(names, path.Ext(qualified)[1:])
	}
	onlyQuick = true
	setFlag("test.run", "^("+strings.Join(names, "|")+")$")
	if testFlag("bench") != "" || testFlag("fuzz") != "" {
		return // these need the setup, and are never cached
	}
	fmt.Printf("The slow tests of this package are left out: run them with -run NAME, or with %s=1 and -timeout 1h.\n", slowVariable)
	status := m.Run()
	if log := testFlag(inputLogFlag); log != "" {
		appendLine(log, "getenv "+slowVariable)
	}
	os.Exit(status)
}

// Short reports whether a test should try fewer cases: in the first tier, and with -short.
func Short() bool { return !slowWanted() || testing.Short() }

// SeedRapid makes rapid.Check begin with seed 1, and try fewer cases in the first tier. The flags and
// variables of rapid override both. Call it before t.Parallel.
func SeedRapid() {
	// rapid reads its variables before Go's cache takes note, so read them again in any case.
	if os.Getenv("RAPID_SEED") == "" && flagValue("rapid.seed") == "0" {
		setFlag("rapid.seed", "1")
	}
	if os.Getenv("RAPID_CHECKS") == "" && flagValue("rapid.checks") == "100" && !slowWanted() && !testing.Short() {
		setFlag("rapid.checks", "20") // as rapid does for -short
	}
}

// inputLogFlag names the file in which a test binary tells "go test" what its result depends on. Go has
// no API for that. The file misses what TestMain and other processes read, such as the sources of our
// programs. If there is no file, Go does not cache the result. TestGoCachesOnlyTheFirstTier checks this.
const inputLogFlag = "testlogfile"

func testFlag(name string) string { return flagValue("test." + name) }

func flagValue(name string) string { return flag.Lookup(name).Value.String() }

func setFlag(name, value string) {
	if err := flag.Set(name, value); err != nil {
		panic(err)
	}
}
