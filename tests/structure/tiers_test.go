package structure

import (
	"go/ast"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const tiersFile = "tests/tiers.txt"

// A tierLine is a line of tiersFile.
type tierLine struct {
	tier, pattern string
	tests         []string
}

func tierLines(t *testing.T) (lines []tierLine) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, tiersFile))
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		words := strings.Fields(line)
		if len(words) == 0 || line[0] == '#' {
			continue
		}
		if len(words) < 2 || !slices.Contains([]string{"first", "uncached", "second"}, words[0]) || !strings.HasSuffix(line, "\n") {
			t.Fatalf("%s has the line %q: want first, uncached or second, a directory, and a line break", tiersFile, line)
		}
		lines = append(lines, tierLine{words[0], words[1], words[2:]})
	}
	return lines
}

// The pattern ./... does not reach a nested module, so no command would run its tests.
func TestNestedModulesAreInTheSecondTier(t *testing.T) {
	files, lines := mustFiles(t), tierLines(t)
	for _, file := range files {
		dir, isModule := strings.CutSuffix(file, "/go.mod")
		isItsTest := func(f string) bool { return within(f, dir) && strings.HasSuffix(f, "_test.go") && !ignoredByGo(f) }
		isItsLine := func(l tierLine) bool { return l.tier == "second" && l.pattern == dir }
		if isModule && slices.ContainsFunc(files, isItsTest) && !slices.ContainsFunc(lines, isItsLine) {
			t.Errorf("the module %s has tests: add the line \"second    %[1]s\" to %s", dir, tiersFile)
		}
	}
}

// go test passes if a test that it is asked for does not exist.
func TestTiersNameTestsThatExist(t *testing.T) {
	for _, line := range tierLines(t) {
		for _, name := range line.tests {
			if !slices.ContainsFunc(mustGoFiles(t), func(f *goFile) bool { return f.dir == line.pattern && declares(f, name) }) {
				t.Errorf("%s names %s, which %s does not have", tiersFile, name, line.pattern)
			}
		}
	}
}

func declares(f *goFile, function string) bool {
	return slices.ContainsFunc(f.syntax.Decls, func(d ast.Decl) bool {
		declared, ok := d.(*ast.FuncDecl)
		return ok && declared.Name.Name == function
	})
}
