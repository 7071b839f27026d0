package structure

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func readFiles(t *testing.T, pattern string) (text string) {
	t.Helper()
	paths, _ := filepath.Glob(filepath.Join(root, pattern))
	if len(paths) == 0 {
		t.Fatalf("no file matches %s", pattern)
	}
	for _, path := range paths {
		content, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		text += string(content)
	}
	return text
}

var makeCall = regexp.MustCompile(`(?m)^[^#\n']*\bmake ([\w =-]+?)(?: \w+='.*')?$`)

// makeTargets returns the targets of the make commands in the files that match a pattern.
func makeTargets(t *testing.T, pattern string) (targets []string) {
	t.Helper()
	for _, call := range makeCall.FindAllStringSubmatch(readFiles(t, pattern), -1) {
		targets = append(targets, slices.DeleteFunc(strings.Fields(call[1]), func(word string) bool {
			return strings.HasPrefix(word, "-") || strings.Contains(word, "=")
		})...)
	}
	return targets
}

func TestStepsAndWorkflowsNameTargetsThatExist(t *testing.T) {
	makefile := readFiles(t, "Makefile") + readFiles(t, "tools/make/*.mk")
	for _, file := range []string{"tests/steps.txt", ".github/workflows/*.yml"} {
		for _, target := range makeTargets(t, file) {
			if !strings.Contains(makefile, "\n"+target+":") {
				t.Errorf("%s runs make %s, which the Makefile lacks", file, target)
			}
		}
	}
}

// A check that no step runs would never run.
func TestEveryCheckHasAStep(t *testing.T) {
	covered := slices.Concat(makeTargets(t, "tests/steps.txt"), strings.Fields(`
		generate reference release-check repeat sdk-docs site set-version release record-release
		sim soak replay minimise hunt fire
		verify test-all deploy-check python-test node-test java-test python-lint node-lint java-lint
	`)) // tools, longer or narrower forms of a step, and parts of the steps' tests and of "make lint"
	makefile := readFiles(t, "Makefile") + readFiles(t, "tools/make/*.mk")
	for _, m := range regexp.MustCompile(`(?m)^([a-z-]+):.*## (check|clients|platforms|faults|publish):`).FindAllStringSubmatch(makefile, -1) {
		if !slices.Contains(covered, m[1]) && !strings.Contains(makefile, "\nadapters-test: "+m[1]+"\n") {
			t.Errorf("no step of tests/steps.txt runs make %s", m[1])
		}
	}
}
