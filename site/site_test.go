//go:build site

package site

import (
	"fmt"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/tests/browser"
)

const (
	built       = "../bin/site"
	screenshots = "../bin/site-screenshots"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func absolute(t *testing.T, path string) string {
	t.Helper()
	path, err := filepath.Abs(path)
	must(t, err)
	return path
}

// open opens a page from the disk, without a server.
func open(t *testing.T, page string) *browser.Page {
	t.Helper()
	return browser.Open(t, "file://"+absolute(t, built)+"/"+page)
}

func arrives(p *browser.Page, page string) {
	p.Until(fmt.Sprintf(`location.pathname.endsWith(%q) && document.readyState === "complete"`, page))
}

func TestReaderFindsAnErrorAndAGuide(t *testing.T) {
	// The message has values that the manual has not.
	const message, page = `stale token 4711 for "invoices": the highest is 4712`, "docs/fencing.html"
	must(t, os.MkdirAll(screenshots, 0o755))
	for device, width := range map[string]int{"desktop": 1440, "phone": 390} {
		t.Run(device, func(t *testing.T) {
			p := open(t, "index.html")
			look := func(name string) {
				t.Helper()
				must(t, os.WriteFile(filepath.Join(screenshots, device+"-"+name+".png"), p.Picture(width, 900, false), 0o644))
				p.Until(fmt.Sprintf("document.documentElement.scrollWidth <= %d", width))
			}
			openMenu := func() {
				if device == "phone" {
					p.ClickOn(".nav-overlay-icon")
					look("menu")
				}
			}
			look("home")

			openMenu()
			p.ClickOn(".sidebar-search")
			p.Type(message)
			p.Press("Enter")
			arrives(p, "search.html")
			p.Sees("#summary", message)
			look("search")
			p.ClickOn(fmt.Sprintf(`#results li:nth-child(-n+3) a[href^=%q]`, page))
			arrives(p, page)
			p.Sees("section:target", "stale token")
			look("result")

			openMenu()
			p.ClickOn(`.sidebar-tree a[href$="sdk/go/README.html"]`)
			arrives(p, "sdk/go/README.html")
			p.Sees("article", "Fence a write")
			look("guide")
		})
	}
}

func TestCopyButtonCopiesOnlyTheCommands(t *testing.T) {
	p := open(t, "index.html")
	p.Read(`document.addEventListener("copy", (e) => { window.copied = e.target.value })`, new(any))
	p.ClickOn(".highlight-console .copybtn")
	p.Until("window.copied")
	var copied string
	p.Read("window.copied", &copied)
	if !strings.HasPrefix(copied, "export ") || !strings.HasSuffix(copied, "\nkill -9 $first") || strings.Contains(copied, "token 1") {
		t.Errorf("the button copied %q", copied)
	}
}

// GitHub Pages serves a site below the repository's name, and so does this test.
func TestEachClientHasItsReference(t *testing.T) {
	mux := http.NewServeMux()
	mux.Handle("/raftlock/", http.StripPrefix("/raftlock", http.FileServer(http.Dir(built))))
	mux.HandleFunc("/favicon.ico", func(http.ResponseWriter, *http.Request) {})
	server := httptest.NewServer(mux)
	defer server.Close()
	for client, text := range map[string]string{"go": "Client.Lock", "python": "AsyncClient", "node": "testing", "java": "com.github.raftlock"} {
		t.Run(client, func(t *testing.T) {
			p := browser.Open(t, server.URL+"/raftlock/docs/reference-clients.html")
			p.ClickOn(fmt.Sprintf(`article a[href*="reference/%s/"]`, client))
			p.Until(fmt.Sprintf(`location.pathname.includes("/reference/%s/") && document.readyState === "complete"`, client))
			p.Sees("body", text)
		})
	}
}

var remote = regexp.MustCompile(`(?i)(<\w+[^>]*\ssrc(set)?=|<link[^>]*\shref=|url\(|@import\s*|\b(import|fetch)\()["']?(https?:)?//[^"')]+`)

func TestNothingIsLoadedFromOtherHosts(t *testing.T) {
	must(t, filepath.WalkDir(built, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		text, err := os.ReadFile(path)
		if found := remote.Find(text); found != nil {
			t.Errorf("%s has %s", path, found)
		}
		return err
	}))
}

func TestBrokenLinkFailsTheBuild(t *testing.T) {
	for link, works := range map[string]bool{"docs/a.md#here": true, "docs/a.md#gone": false, "#gone": false, "docs/gone.md": false, "gone.go": false} {
		clone := t.TempDir()
		must(t, os.Mkdir(filepath.Join(clone, "docs"), 0o755))
		for name, text := range map[string]string{
			"README.md":      "# Home\n\n[A link](" + link + ")\n",
			"docs/README.md": "# Index\n\n## Group\n\n| page |\n| --- |\n| [A](a.md) |\n",
			"docs/a.md":      "# A\n\n## Here\n",
		} {
			must(t, os.WriteFile(filepath.Join(clone, name), []byte(text), 0o644))
		}
		build := exec.Command(absolute(t, "build.sh"), absolute(t, "../.bin/python-site/bin/python"), "source", "html", "https://example.com")
		build.Dir = clone
		out, err := build.CombinedOutput()
		if (err == nil) != works || !works && !strings.Contains(string(out), "gone") {
			t.Errorf("with a link to %s: %v\n%s", link, err, out)
		}
	}
}
