package mutant

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// A Mutant is the product without one safety rule, and the test that must notice.
type Mutant struct {
	// Name is the name of the rule, and of its file without ".diff".
	Name string
	// Rule says in one sentence what is true as long as the rule is there.
	Rule string
	// Package is the directory of the package whose test notices, relative to the module's.
	Package string
	// Test is a pattern for the name of that test, as "go test -run" takes it.
	Test string
	// Retry says why the test can pass without the rule now and then. Only such a mutant is tried again.
	Retry string
	edits []edit
}

// An edit replaces some lines of a source file.
type edit struct {
	file  string
	lines []line
}

// A line of an edit begins with a mark: '-' for a line to remove, '+' for a line to add,
// ' ' for a line that stays.
type line struct {
	mark byte
	text string
}

// Read returns all mutants of the module whose go.mod is in the directory root, sorted by
// directory and name.
func Read(root string) ([]Mutant, error) {
	var all []Mutant
	err := filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() && path != root && strings.HasPrefix(entry.Name(), ".") {
			return filepath.SkipDir
		}
		folder := filepath.Dir(path)
		if filepath.Ext(path) != ".diff" || !strings.HasSuffix(filepath.ToSlash(folder), "/testdata/mutants") {
			return nil
		}
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		m, err := parse(string(text))
		if err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		m.Name = strings.TrimSuffix(entry.Name(), ".diff")
		m.Package, err = filepath.Rel(root, filepath.Join(folder, "..", ".."))
		all = append(all, m)
		return err
	})
	return all, err
}

// parse reads the text of a mutant's file.
func parse(text string) (Mutant, error) {
	head, body, _ := strings.Cut(text, "\n\n")
	rule, test, ok := strings.Cut(head, "\ntest: ")
	test, retry, retries := strings.Cut(test, "\nretry: ")
	if !ok || test == "" || retries && strings.TrimSpace(retry) == "" || strings.Contains(test+retry, "\n") {
		return Mutant{}, fmt.Errorf("want a line that says the rule, a line \"test: PATTERN\", optionally a line \"retry: REASON\", and an empty line")
	}
	m := Mutant{Rule: rule, Test: test, Retry: retry}
	for l := range strings.SplitSeq(strings.TrimRight(body, "\n"), "\n") {
		switch {
		case l == "": // it may stand between two edits, or for an empty line of the source
			l = " "
			fallthrough
		case l[0] == ' ', l[0] == '-', l[0] == '+':
			if len(m.edits) == 0 {
				return Mutant{}, fmt.Errorf("want the path of a source file before %q", l)
			}
			e := &m.edits[len(m.edits)-1]
			e.lines = append(e.lines, line{mark: l[0], text: l[1:]})
		default:
			m.edits = append(m.edits, edit{file: l})
		}
	}
	for i := range m.edits {
		e := &m.edits[i]
		for len(e.lines) > 0 && e.lines[len(e.lines)-1] == (line{mark: ' '}) {
			e.lines = e.lines[:len(e.lines)-1]
		}
	}
	return m, nil
}
