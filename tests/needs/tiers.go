package needs

import (
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path"
	"reflect"
	"runtime"
	"strconv"
	"strings"
	"testing"
)

// slowVariable asks for the second tier. The Makefile sets it for every target but "make test".
const slowVariable = "RAFTLOCK_SLOW"

// onlyQuick is true if SlowPackage has set -run, and not the user.
var onlyQuick bool

// slowWanted reports whether the variable asks for the second tier, or a flag selects tests by name.
func slowWanted() bool {
	if text := os.Getenv(slowVariable); text != "" {
		wanted, err := strconv.ParseBool(text)
		if err != nil {
			fmt.Fprintf(os.Stderr, "%s is %q: use 1 to run the slow tests, or 0 to leave them out\n", slowVariable, text)
			os.Exit(2)
		}
		if wanted {
			return true
		}
	}
	return !onlyQuick && testFlag("run")+testFlag("bench")+testFlag("fuzz")+testFlag("list") != ""
}

// Slow moves the test to the second tier. It runs only if -run selects it, or RAFTLOCK_SLOW is 1.
// Go does not cache its result, so it may build and start programs.
func Slow(t testing.TB) {
	t.Helper()
	if !slowWanted() {
		t.Skipf("slow: run it with -run '^%s$', or with %s=1", t.Name(), slowVariable)
	}
	if err := os.Remove(testFlag(inputLogFlag)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		t.Fatal(err)
	}
}

// Long is Slow for a test that -short always leaves out. "make race" uses -short.
func Long(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skipf("too long for -short: run it without that flag, and with -run '^%s$'", t.Name())
	}
	Slow(t)
}

// SlowPackage is Slow for all tests of a package but the quick ones. If the second tier is not wanted,
// it runs those and exits. Call it in TestMain before anything is built, but not in a helper process.
//
// tools/test.sh searches for this call, so that "make test" need not compile the package's tests.
func SlowPackage(m *testing.M, quick ...func(*testing.T)) {
	flag.Parse()
	if slowWanted() {
		setFlag("test."+inputLogFlag, "")
		return
	}
	var names []string
	for _, test := range quick {
		qualified := runtime.FuncForPC(reflect.ValueOf(test).Pointer()).Name()
		names = append(names, path.Ext(qualified)[1:])
	}
	onlyQuick = true
	setFlag("test.run", "^("+strings.Join(names, "|")+")$")
	fmt.Printf("The slow tests of this package are left out: run them with -run NAME, or with %s=1 and -timeout 1h.\n", slowVariable)
	status := m.Run()
	if log := testFlag(inputLogFlag); log != "" {
		appendLine(log, "getenv "+slowVariable)
	}
	os.Exit(status)
}

// Short reports whether a test should try fewer cases: in the first tier, and with -short.
func Short() bool { return !slowWanted() || testing.Short() }

// SeedRapid makes rapid.Check try the same few cases in every run of the first tier, unless the user
// has set rapid's flags or variables. Call it before t.Parallel.
func SeedRapid() {
	if slowWanted() {
		return
	}
	if flagValue("rapid.seed") == "0" {
		setFlag("rapid.seed", "1")
	}
	if flagValue("rapid.checks") == "100" && !testing.Short() {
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
