package mutant

import (
	"encoding/json"
	"fmt"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Variable is the environment variable that names the rule to take out.
const Variable = "RAFTLOCK_MUTANT"

// A place is where an edit changes a file: it replaces the lines from the first up to, but
// without, the end.
type place struct {
	first, end int
	by         []string
	mutant     string
}

// Files returns the new text of every source file that the mutants change, by its path. The
// directory root has the module's go.mod.
func Files(root string, mutants []Mutant) (map[string]string, error) {
	places := make(map[string][]place)
	sources := make(map[string][]string)
	for _, m := range mutants {
		for _, e := range m.edits {
			path := filepath.Join(root, e.file)
			if sources[path] == nil {
				text, err := os.ReadFile(path)
				if err != nil {
					return nil, fmt.Errorf("mutant %s: %w", m.Name, err)
				}
				sources[path] = strings.Split(string(text), "\n")
			}
			found, err := e.find(sources[path])
			if err != nil {
				return nil, fmt.Errorf("mutant %s does not fit %s: %w", m.Name, e.file, err)
			}
			for _, p := range found {
				p.mutant = m.Name
				places[path] = append(places[path], p)
			}
		}
	}
	files := make(map[string]string)
	for path, at := range places {
		text, err := replaced(sources[path], at)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		files[path] = text
		parsed, err := parser.ParseFile(token.NewFileSet(), path, text, parser.PackageClauseOnly)
		if err != nil {
			return nil, err
		}
		files[filepath.Join(filepath.Dir(path), "rule_off.go")] = fmt.Sprintf(ruleOff, parsed.Name.Name, Variable)
	}
	return files, nil
}

// ruleOff is the source file that each changed package gets in addition.
const ruleOff = `package %s

import "os"

var mutant = os.Getenv(%q)

func ruleOff(rule string) bool { return rule == mutant }
`

// find returns where the edit's changes go in the source.
func (e edit) find(source []string) ([]place, error) {
	var before []string
	for _, l := range e.lines {
		if l.mark != '+' {
			before = append(before, l.text)
		}
	}
	first, times := 0, 0
	for i := range len(source) - len(before) + 1 {
		if slices.Equal(source[i:i+len(before)], before) {
			first, times = i, times+1
		}
	}
	if len(before) == 0 || times != 1 {
		return nil, fmt.Errorf("want exactly one place with these lines, have %d:\n%s", times, strings.Join(before, "\n"))
	}
	var all []place
	at := first
	for i, l := range e.lines {
		if l.mark == ' ' {
			at++
			continue
		}
		if i == 0 || e.lines[i-1].mark == ' ' {
			all = append(all, place{first: at, end: at})
		}
		p := &all[len(all)-1]
		if l.mark == '-' {
			at++
			p.end = at
		} else {
			p.by = append(p.by, l.text)
		}
	}
	return all, nil
}

// replaced returns the source with all places changed. No two may replace the same line.
func replaced(source []string, places []place) (string, error) {
	slices.SortStableFunc(places, func(a, b place) int {
		if a.first != b.first {
			return a.first - b.first
		}
		return a.end - b.end // what is only added comes first
	})
	var text []string
	done := 0
	for i, p := range places {
		if p.first < done {
			return "", fmt.Errorf("the mutants %s and %s change the same line: give each a line of its own", places[i-1].mutant, p.mutant)
		}
		text = append(append(text, source[done:p.first]...), p.by...)
		done = p.end
	}
	return strings.Join(append(text, source[done:]...), "\n"), nil
}

// WriteOverlay writes the files into dir, and the list that "go build -overlay" takes. It
// returns the path of the list.
func WriteOverlay(dir string, files map[string]string) (string, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	replace := make(map[string]string)
	for path, text := range files {
		to := filepath.Join(dir, strings.ReplaceAll(strings.TrimPrefix(path, "/"), "/", "_"))
		if err := os.WriteFile(to, []byte(text), 0o644); err != nil {
			return "", err
		}
		replace[path] = to
	}
	b, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	list := filepath.Join(dir, "overlay.json")
	return list, os.WriteFile(list, b, 0o644)
}
