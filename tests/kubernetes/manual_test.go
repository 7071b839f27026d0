//go:build kubernetes

package kubernetes

// The tests take their commands and manifests from the manual.

import (
	"regexp"
	"strings"

	"github.com/raftlock/raftlock/tests/helpers/markdown"
)

var heading = regexp.MustCompile(`(?m)^##+ (\d\. )?`)

// section returns the text from a heading of a page to the next one. The title has no step's number.
func (s *site) section(page, title string) string {
	s.Helper()
	for _, section := range heading.Split(s.read("../../docs/"+page), -1) {
		if text, ok := strings.CutPrefix(section, title+"\n"); ok {
			return text
		}
	}
	s.Fatalf("%s has no heading %q", page, title)
	return ""
}

// steps returns the tested blocks of a section. Pairs of strings say what else to replace in them.
func (s *site) steps(page, title string, pairs ...string) (blocks []string) {
	s.Helper()
	for _, found := range markdown.Blocks(s.section(page, title)) {
		if found.RunBy() != "" {
			blocks = append(blocks, s.adapt(found.Text, pairs...))
		}
	}
	if len(blocks) == 0 {
		s.Fatalf("%q in %s has no tested block", title, page)
	}
	return blocks
}

// follow runs the steps of a section, and returns their output.
func (s *site) follow(page, title string, pairs ...string) string {
	s.Helper()
	return s.sh(strings.Join(s.steps(page, title, pairs...), ""))
}

// blocks returns the blocks of a page that name this test.
func (s *site) blocks(page string) (blocks []string) {
	s.Helper()
	for _, found := range markdown.Blocks(s.read("../../docs/" + page)) {
		if found.RunBy() == s.Name() {
			blocks = append(blocks, s.adapt(found.Text))
		}
	}
	if len(blocks) == 0 {
		s.Fatalf("no block of %s names this test", page)
	}
	return blocks
}

// adapt gives a block the test's namespace, and the images that run.sh has loaded.
func (s *site) adapt(text string, pairs ...string) string {
	return strings.NewReplacer(append([]string{
		"-n locks", "-n " + s.namespace,
		"namespace locks", "namespace " + s.namespace,
		".locks.svc", "." + s.namespace + ".svc",
		"registry.example.com/raftlock", "raftlock",
	}, pairs...)...).Replace(text)
}
