package clients

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func guide(client string) string { return "sdk/" + client + "/README.md" }

func readPage(t *testing.T, page string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, page))
	must(t, err)
	return string(text)
}

// A section is the text of a page from one "##" heading to the next.
type section struct {
	t    *testing.T
	text string
}

func readSection(t *testing.T, page, heading string) section {
	t.Helper()
	_, text, found := strings.Cut(readPage(t, page), "\n## "+heading+"\n")
	if !found {
		t.Fatalf("%s has no heading %q", page, heading)
	}
	text, _, _ = strings.Cut(text, "\n## ")
	return section{t, text}
}

// all returns the pattern's first group in each match. There must be a match.
func (s section) all(pattern string) (found []string) {
	s.t.Helper()
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(s.text, -1) {
		found = append(found, match[1])
	}
	if found == nil {
		s.t.Fatalf("nothing matches %s in:\n%s", pattern, s.text)
	}
	return found
}

// find is like all, for a pattern that must match once. So no second example goes untested.
func (s section) find(pattern string) string {
	s.t.Helper()
	found := s.all(pattern)
	if len(found) != 1 {
		s.t.Fatalf("%s matches %d times, want once:\n%s", pattern, len(found), s.text)
	}
	return found[0]
}

func block(language string) string { return "(?s)```" + language + "\n(.*?)```" }

func (s section) code(language string) string { return s.find(block(language)) }

// An example is a program of a guide, with what its console block shows.
type example struct {
	file, source string
	// command is the last command, which runs the program. prepare has those before it.
	prepare, command string
	// output has a pattern for each line. Tokens may differ, and "..." stands for any text.
	output []string
}

var shownToken = regexp.MustCompile(`token (\d+)`)

func (s section) example() example {
	e := example{file: s.find("Save this as `(.*?)`"), source: s.code("(?:go|python|js|java)")}
	for line := range strings.SplitSeq(strings.TrimSpace(s.code("console")), "\n") {
		if command, ok := strings.CutPrefix(line, "$ "); ok {
			e.prepare += e.command + "\n"
			e.command = command
		} else if line != "..." {
			pattern := shownToken.ReplaceAllLiteralString(regexp.QuoteMeta(line), `token \d+`)
			e.output = append(e.output, "^"+strings.ReplaceAll(pattern, `\.\.\.`, ".*")+"\n")
		}
	}
	if e.output == nil {
		s.t.Fatalf("the guide shows no output of %s", e.command)
	}
	return e
}
