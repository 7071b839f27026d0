package structure

import (
	"cmp"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// link matches the target of a Markdown link.
var link = regexp.MustCompile(`\]\(([^)\s]+)\)`)

func TestLinksLeadSomewhere(t *testing.T) {
	for _, file := range mustFiles(t) {
		if path.Ext(file) != ".md" {
			continue
		}
		text, err := os.ReadFile(filepath.Join(root, file))
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range link.FindAllStringSubmatch(string(text), -1) {
			target, anchor, _ := strings.Cut(m[1], "#")
			if strings.Contains(target, "://") {
				continue
			}
			to := filepath.Join(root, path.Dir(file), cmp.Or(target, path.Base(file)))
			if _, err := os.Stat(to); err != nil {
				t.Errorf("%s links to %s, which is not there", file, m[1])
			} else if anchor != "" && path.Ext(to) == ".md" && !slices.Contains(anchors(t, to), anchor) {
				t.Errorf("%s links to %s, which has no such heading", file, m[1])
			}
		}
	}
}

var (
	heading     = regexp.MustCompile(`(?m)^#+ (.+)`)
	punctuation = regexp.MustCompile(`[^\w -]`)
)

// anchors returns the anchors that git hosts give to the headings of a page.
func anchors(t *testing.T, page string) (all []string) {
	t.Helper()
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range heading.FindAllStringSubmatch(string(text), -1) {
		all = append(all, anchorOf(m[1]))
	}
	return all
}

func anchorOf(heading string) string {
	return strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(heading), ""), " ", "-")
}

// An alert leads to a procedure. If that led back, a reader in trouble would go round in circles.
func TestProceduresDoNotLinkBackToAlerts(t *testing.T) {
	index, err := os.ReadFile(filepath.Join(root, "docs", "README.md"))
	if err != nil {
		t.Fatal(err)
	}
	_, group, _ := strings.Cut(string(index), "\n## When something fails\n")
	group, _, _ = strings.Cut(group, "\n## ")
	pages := link.FindAllStringSubmatch(group, -1)
	if len(pages) < 5 {
		t.Fatalf("docs/README.md lists %d pages under \"When something fails\", want at least 5", len(pages))
	}
	for _, page := range pages {
		text, err := os.ReadFile(filepath.Join(root, "docs", page[1]))
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range link.FindAllStringSubmatch(string(text), -1) {
			if strings.HasPrefix(m[1], "alerts.md") {
				t.Errorf("docs/%s links to %s: link to the procedure itself, and move that out of alerts.md if it is there", page[1], m[1])
			}
		}
	}
}
