package structure

import (
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// The product names a place in the manual by its path, or by a heading in quotes and its page.
var (
	manualPath    = regexp.MustCompile(`(?:\bdocs/|/usr/share/doc/raftlock/|\]\(|\s)([a-z0-9][a-z0-9-]*\.md)\b(?:#([a-z0-9-]+))?`)
	manualHeading = regexp.MustCompile(`"([A-Z][^"\\\n]*)\\?" in (?:docs/)?([a-z-]+\.md)`)
)

// A place is a page in docs, and the anchor of one of its headings or "".
type place struct{ page, anchor string }

func placesIn(text string) (all []place) {
	for _, m := range manualPath.FindAllStringSubmatch(text, -1) {
		all = append(all, place{m[1], m[2]})
	}
	for _, m := range manualHeading.FindAllStringSubmatch(text, -1) {
		all = append(all, place{m[2], anchorOf(m[1])})
	}
	return all
}

// Messages, help texts, alerts, units, manifests and the chart send their readers to the manual.
func TestTheProductsLinksLeadSomewhere(t *testing.T) {
	for _, file := range mustFiles(t) {
		if path.Ext(file) == ".md" || strings.HasSuffix(file, "_test.go") || strings.HasPrefix(file, "tests/") {
			continue
		}
		text := read(t, file)
		for _, to := range placesIn(string(text)) {
			page := filepath.Join(root, "docs", to.page)
			if _, err := os.Stat(page); err != nil {
				t.Errorf("%s links to docs/%s, which is not there", file, to.page)
			} else if to.anchor != "" && !slices.Contains(anchors(t, page), to.anchor) {
				t.Errorf("%s links to docs/%s#%s, which has no such heading", file, to.page, to.anchor)
			}
		}
	}
}

// A status from an agent of the previous release is shown as it came, and its users have copied its alerts and units.
// Each line of the file has a page to which that release points, and the anchors in it.
func TestTheLinksOfThePreviousReleaseLeadSomewhere(t *testing.T) {
	list := read(t, "tests/structure/testdata/released-links.txt")
	for line := range strings.Lines(string(list)) {
		words := strings.Fields(line)
		have := anchors(t, filepath.Join(root, "docs", words[0]))
		for _, anchor := range words[1:] {
			if !slices.Contains(have, anchor) {
				t.Errorf("the previous release links to docs/%s#%s, which has no such heading", words[0], anchor)
			}
		}
	}
}

func TestPlacesIn(t *testing.T) {
	for text, want := range map[string][]place{
		`see docs/hosts.md#add-a-host"`:            {{"hosts.md", "add-a-host"}},
		`file:///usr/share/doc/raftlock/repair.md`: {{"repair.md", ""}},
		`[permits](kinds.md#permits)`:              {{"kinds.md", "permits"}},
		`see \"Every disk is lost\" in recover.md`: {{"recover.md", ""}, {"recover.md", "every-disk-is-lost"}},
		`"Choose a layout" in docs/kubernetes.md`:  {{"kubernetes.md", ""}, {"kubernetes.md", "choose-a-layout"}},
		`see consensus/README.md`:                  nil,
	} {
		if got := placesIn(text); !slices.Equal(got, want) {
			t.Errorf("placesIn(%q) = %v, want %v", text, got, want)
		}
	}
}
