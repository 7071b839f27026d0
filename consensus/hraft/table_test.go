package hraft

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// consensus/README.md must have one row for each fault_*.go. The file and the tests of each row
// must exist, and the row must link the upstream issues that its file cites.
func TestTableListsEveryRepair(t *testing.T) {
	read := func(pattern string) (text string) {
		paths, _ := filepath.Glob(pattern)
		if len(paths) == 0 {
			t.Fatalf("no file %s", pattern)
		}
		for _, path := range paths {
			data, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			text += string(data)
		}
		return text
	}
	find := func(pattern, text string) (found []string) {
		for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
			found = append(found, m[1])
		}
		slices.Sort(found)
		return slices.Compact(found)
	}
	tests := read("*_test.go") + read("../*_test.go")
	var listed []string
	for row := range strings.Lines(read("../README.md")) {
		for _, file := range find(`^\|.*\]\(([\w/]+\.go)\)`, row) {
			listed = append(listed, filepath.Join("..", file))
			cited, linked := find(`hashicorp/raft#(\d+)`, read("../"+file)), find(`hashicorp/raft/issues/(\d+)`, row)
			if !slices.Equal(cited, linked) {
				t.Errorf("%s cites the issues %v, but its row links %v", file, cited, linked)
			}
			for _, test := range find("`(Test\\w+)`", row) {
				if !strings.Contains(tests, "func "+test+"(") {
					t.Errorf("the row of %s names %s, which does not exist", file, test)
				}
			}
		}
	}
	files, _ := filepath.Glob("../hraft/fault_*.go")
	for _, file := range files {
		if !strings.HasSuffix(file, "_test.go") && !slices.Contains(listed, file) {
			t.Errorf("the table has no row for %s", file)
		}
	}
}
