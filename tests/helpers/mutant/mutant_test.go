package mutant

import (
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// root is the directory with this module's go.mod.
const root = "../../.."

// names is the form of a rule's name: words and hyphens. Such a name can be written into an
// environment variable and a regular expression without changes.
var names = regexp.MustCompile(`^[a-z0-9]+(-[a-z0-9]+)*$`)

// TestMutantsFitTheSource fails if somebody changed a line that a mutant changes, and left
// the mutant as it was. The rule would no longer be taken out.
func TestMutantsFitTheSource(t *testing.T) {
	mutants, err := Read(root)
	if err != nil {
		t.Fatal(err)
	}
	if len(mutants) == 0 {
		t.Fatal("there are none")
	}
	files, err := Files(root, mutants)
	if err != nil {
		t.Fatal(err)
	}
	for path, text := range files {
		if _, err := parser.ParseFile(token.NewFileSet(), path, text, 0); err != nil {
			t.Error(err)
		}
	}
}

func TestMutantsAreWellFormed(t *testing.T) {
	mutants, err := Read(root)
	if err != nil {
		t.Fatal(err)
	}
	seen, testsOf := make(map[string]bool), make(map[string][]string)
	for _, m := range mutants {
		t.Run(m.Name, func(t *testing.T) {
			if seen[m.Name] || !names.MatchString(m.Name) {
				t.Errorf("want a name of its own, of lower case words and hyphens")
			}
			seen[m.Name] = true
			if !strings.Contains(m.Rule, "design section ") || strings.Contains(m.Rule, "\n") {
				t.Errorf("want a rule in one line that names its design section, have %q", m.Rule)
			}
			if len(m.edits) == 0 {
				t.Errorf("want edits")
			}
			for _, e := range m.edits {
				for _, l := range e.lines {
					for _, call := range regexp.MustCompile(`ruleOff\("(.*?)"\)`).FindAllStringSubmatch(l.text, -1) {
						if call[1] != m.Name {
							t.Errorf("want ruleOff(%q), have %s", m.Name, call[0])
						}
					}
				}
			}
			// If a pattern has slashes, its first part matches the name of the test function.
			pattern, err := regexp.Compile(strings.SplitN(m.Test, "/", 2)[0])
			if err != nil {
				t.Fatal(err)
			}
			if testsOf[m.Package] == nil {
				testsOf[m.Package] = tests(t, m.Package)
			}
			if !slices.ContainsFunc(testsOf[m.Package], pattern.MatchString) {
				t.Errorf("%s has no test that matches %q", m.Package, m.Test)
			}
		})
	}
}

var function = regexp.MustCompile(`(?m)^func (Test\w+)\(`)

// tests returns the names of a package's tests.
func tests(t *testing.T, folder string) []string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(root, folder, "*_test.go"))
	if err != nil {
		t.Fatal(err)
	}
	var all []string
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range function.FindAllStringSubmatch(string(text), -1) {
			all = append(all, f[1])
		}
	}
	return all
}

const source = `package p

func f() int {
	a()
	if b {
		return 1
	}
	return 2
}
`

func TestEdits(t *testing.T) {
	for _, c := range []struct {
		name, edits string
		want        string // what is in the changed source, or in the error
	}{
		{"a line is replaced", "p.go\n-	if b {\n+	if b || ruleOff(\"x\") {\n", "\ta()\n\tif b || ruleOff(\"x\") {\n\t\treturn 1\n"},
		{"lines are added", "p.go\n 	a()\n+	c()\n+	d()\n", "\ta()\n\tc()\n\td()\n\tif b {\n"},
		{"two places in one edit", "p.go\n-	a()\n+	c()\n 	if b {\n-		return 1\n+		return 3\n", "\tc()\n\tif b {\n\t\treturn 3\n"},
		{"a line is gone", "p.go\n-	if c {\n+	if d {\n", "have 0"},
		{"the same line twice", "p.go\n-	a()\n+	c()\n\np.go\n-	a()\n+	d()\n", "give each a line of its own"},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := t.TempDir()
			if err := os.WriteFile(filepath.Join(dir, "p.go"), []byte(source), 0o600); err != nil {
				t.Fatal(err)
			}
			m, err := parse("A rule.\ntest: .\n\n" + c.edits)
			if err != nil {
				t.Fatal(err)
			}
			files, err := Files(dir, []Mutant{m})
			got := files[filepath.Join(dir, "p.go")]
			if err != nil {
				got = err.Error()
			}
			if !strings.Contains(got, c.want) {
				t.Errorf("want %q in:\n%s", c.want, got)
			}
		})
	}
}
