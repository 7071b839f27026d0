package released

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/tests/devagent"
	"github.com/raftlock/raftlock/tests/needs"
)

const root = "../.."

// Everything that a released version offered must still be there, unchanged.
func TestReleasedOffersStay(t *testing.T) {
	python, _ := devagent.Python(t, root)
	now, err := list(root, python)
	if err != nil {
		t.Fatal(err)
	}
	offersStay(t, now, func(o offer) bool { return !isJava(o) })
}

func TestReleasedJavaAPIStays(t *testing.T) {
	needsClient(t, "java", "Java (make java-driver)")
	now, err := javaAPI(root)
	if err != nil {
		t.Fatal(err)
	}
	offersStay(t, now, isJava)
}

func isJava(o offer) bool { return strings.HasPrefix(o.thing, javaThing) }

// needsClient leaves the test out unless the Makefile has built the client.
func needsClient(t *testing.T, client, missing string) {
	t.Helper()
	if _, err := os.Stat(filepath.Join(root, ".bin", "drivers", client)); err != nil {
		needs.LeaveOut(t, missing)
	}
}

// offersStay looks in now for each released offer for which covered returns true.
func offersStay(t *testing.T, now []offer, covered func(offer) bool) {
	for _, r := range All() {
		version, path := r.Version, r.ListingFile(root)
		t.Run(version, func(t *testing.T) {
			text, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			// The listings come from the reference pages, which named a variable that no agent has ever read.
			released := parse(strings.Replace(string(text), "--test, RAFTLOCK_TEST", "--test", 1))
			if len(released) < 1000 {
				t.Errorf("%s has only %d lines", path, len(released))
			}
			released = slices.DeleteFunc(released, func(o offer) bool { return !covered(o) })
			for _, o := range missing(released, now) {
				t.Errorf("%s had in %q:\n\t%s\nToday there is:\n\t%s\nPrograms rely on it: put it back", version, o.thing, o.part, closest(o, now))
			}
		})
	}
}

// missing returns the offers that are in old but not in now.
func missing(old, now []offer) []offer {
	have := make(map[offer]bool)
	for _, o := range now {
		have[o] = true
	}
	return slices.DeleteFunc(slices.Clone(old), func(o offer) bool { return have[o] })
}

// closest returns the offer of today that has the same name as o, to show what o was
// changed to.
func closest(o offer, now []offer) string {
	name := func(part string) string {
		return strings.FieldsFunc(part+" ", func(r rune) bool { return strings.ContainsRune(" ,=(", r) })[0]
	}
	for _, n := range now {
		if n.thing == o.thing && name(n.part) == name(o.part) {
			return n.part
		}
	}
	return "nothing of that name"
}

func TestMissingNamesEachChange(t *testing.T) {
	old := parse("flags of x: --a int, 5; --b string;\n    --c\nGo T: Do(int)\n")
	now := parse(format([]offer{{"flags of x", "--a int, 6"}, {"flags of x", "--c"}, {"flags of x", "--new"}, {"Go T", "Do(int)"}}))
	got := missing(old, now)
	if want := []offer{{"flags of x", "--a int, 5"}, {"flags of x", "--b string"}}; !slices.Equal(got, want) {
		t.Fatalf("missing: %v, want %v", got, want)
	}
	if a, b := closest(got[0], now), closest(got[1], now); a != "--a int, 6" || b != "nothing of that name" {
		t.Errorf("closest: %q, %q", a, b)
	}
}
