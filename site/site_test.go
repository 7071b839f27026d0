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
	"slices"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/browser"
	"github.com/raftlock/raftlock/tests/helpers/markdown"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

const (
	staged      = "../.bin/site"
	built       = "../bin/site"
	screenshots = "../bin/site-screenshots"

	// The widths of screens.
	desktop = 1360
	phone   = 390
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

// serve returns the site's address. GitHub Pages serves a site below the repository's name, and so does this.
func serve(t *testing.T) string {
	mux := http.NewServeMux()
	mux.Handle("/raftlock/", http.StripPrefix("/raftlock", http.FileServer(http.Dir(built))))
	mux.HandleFunc("/favicon.ico", func(http.ResponseWriter, *http.Request) {})
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	return server.URL + "/raftlock/"
}

func arrives(p *browser.Page, page string) {
	p.Until(fmt.Sprintf(`location.pathname.endsWith(%q) && document.readyState === "complete"`, page))
}

func TestMain(m *testing.M) {
	needs.OnlyPackage(m, "site")
	m.Run()
}

func TestReaderFindsAnErrorAndAGuide(t *testing.T) {
	// The message has values that the manual has not.
	const message, page = `stale token 4711 for "invoices": the highest is 4712`, "docs/fencing.html"
	must(t, os.MkdirAll(screenshots, 0o755))
	for device, width := range map[string]int{"desktop": desktop, "phone": phone} {
		t.Run(device, func(t *testing.T) {
			p := open(t, "index.html")
			look := func(name string) {
				t.Helper()
				must(t, os.WriteFile(filepath.Join(screenshots, device+"-"+name+".png"), p.Picture(width, 900, false), 0o644))
				p.Until(fmt.Sprintf("document.documentElement.scrollWidth <= %d", width))
			}
			look("home")

			p.ClickOn("#query")
			p.Type(message)
			p.Press("Enter")
			arrives(p, "search.html")
			p.Sees("#summary", message)
			look("search")
			p.ClickOn(fmt.Sprintf(`#results li:nth-child(-n+3) a[href^=%q]`, page))
			arrives(p, page)
			p.Sees("section:target", "stale token")
			look("result")

			if device == "phone" {
				p.ClickOn("#menu")
				look("menu")
			}
			p.ClickOn(`#pages details:has(a[href$="sdk/node/README.html"]) summary`)
			p.ClickOn(`#pages a[href$="sdk/node/README.html"]`)
			arrives(p, "sdk/node/README.html")
			p.Sees("article", "Fence a write")
			look("guide")
		})
	}
}

func TestFirstScreenSaysWhatRaftLockIsFor(t *testing.T) {
	for width, height := range map[int]int{desktop: 700, phone: 660} {
		p := open(t, "index.html")
		p.Picture(width, height, false)
		p.Sees(".welcome", "distributed lock")
		p.Until(`document.querySelector(".start").getBoundingClientRect().bottom < innerHeight`)
		var links []string
		p.Read(`[...document.querySelectorAll(".welcome a")].map((a) => a.getAttribute("href"))`, &links)
		for _, link := range links {
			page, anchor, _ := strings.Cut(link, "#")
			text, err := os.ReadFile(filepath.Join(built, page))
			must(t, err)
			if anchor != "" && !strings.Contains(string(text), `id="`+anchor+`"`) {
				t.Errorf("the first screen links to %s, which has no such heading", link)
			}
		}
		p.ClickOn(".start")
		arrives(p, "docs/quickstart.html")
	}
}

func TestNavigationFolds(t *testing.T) {
	p := open(t, "docs/cron.html")
	shows := func(want ...string) {
		t.Helper()
		var got []string
		p.Read(`[...document.querySelectorAll("#pages details")]
			.filter((group) => group.querySelector("a").checkVisibility())
			.map((group) => group.querySelector("summary").innerText)`, &got)
		if !slices.Equal(got, want) {
			t.Errorf("the open groups are %q, want %q", got, want)
		}
	}
	shows("Integrations")
	p.Sees("#pages [aria-current]", "Run a cron job")

	p.ClickOn("#query")
	p.Press("Tab")
	p.Press("Enter")
	shows("Start here", "Integrations")
	p.Press("Tab")
	p.Press("Enter")
	arrives(p, "docs/quickstart.html")
	shows("Start here")
}

func TestSearchFindsTheRightPage(t *testing.T) {
	p := open(t, "search.html")
	for query, want := range map[string]string{
		"CI pipeline":        "pipeline.html",
		"GitHub Actions":     "pipeline.html",
		"GitLab":             "pipeline.html",
		"database migration": "migration.html",
		"migrate database":   "migration.html",
		"concurrency limit":  "kinds.html",
		"semaphore":          "kinds.html",
		"rwlock":             "kinds.html",
		"list locks":         "kinds.html",
		"leader election":    "leader.html",
		"fencing token":      "fencing.html",
		"session ttl":        "ttl.html",
		"keepalive":          "faq.html",
		"try lock":           "faq.html",
		"lock timeout":       "faq.html",
		"stuck lock":         "faq.html",
		"split brain":        "faq.html",
		"clock skew":         "faq.html",
		"fairness":           "faq.html",
		"force unlock":       "reference-cli.html",
		"flock":              "shell",
		"etcdctl lock":       "shell.html",
		"consul lock":        "shell.html",
		"SETNX":              "alternatives.html",
		"ACL":                "policy.html",
		"add member":         "hosts.html",
		"quorum lost":        "recover.html",
		"rolling upgrade":    "upgrade.html",
		"helm chart":         "kubernetes.html",
		"benchmark":          "speed.html",
		"getting started":    "quickstart.html",
	} {
		var hits []string
		p.Read(fmt.Sprintf("search(%q).slice(0, 5).map(hit => hit.url)", query), &hits)
		if !slices.ContainsFunc(hits, func(url string) bool { return strings.HasPrefix(url, "docs/"+want) }) {
			t.Errorf("%q finds %q first, want %s among them", query, hits, want)
		}
	}
}

// inspect is a script that opens a page in a frame of each width. It returns what sticks out, and the
// text that a reader gets by selecting each code block.
const inspect = `(async (page, widths) => {
	const frame = document.createElement("iframe");
	await new Promise((onload) => document.body.replaceChildren(Object.assign(frame, { src: page, onload })));
	const root = frame.contentDocument.documentElement, selection = frame.contentWindow.getSelection();
	const blocks = [...root.querySelectorAll("pre")], cut = [];
	const tables = page.startsWith("docs/") ? root.querySelectorAll(".table") : []; // those for contributors may scroll
	for (frame.width of widths) {
		for (const e of [root, ...blocks, ...tables]) {
			if (e.scrollWidth > e.clientWidth || e.getBoundingClientRect().right > root.clientWidth) {
				cut.push("at " + frame.width + " px: " + e.tagName + " " + e.innerText.slice(0, 40));
			}
		}
	}
	return { cut, selected: blocks.map((e) => (selection.selectAllChildren(e), selection.toString())) };
})(%q, [%d, %d])`

// codeBlocks returns the code blocks of a page's source.
func codeBlocks(t *testing.T, page string) (blocks []string) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(staged, page))
	must(t, err)
	source, _, _ := strings.Cut(string(text), "```{toctree}")
	for _, b := range markdown.Blocks(source) {
		blocks = append(blocks, strings.TrimSuffix(b.Text, "\n"))
	}
	return blocks
}

func TestCodeIsShownAndSelectedWhole(t *testing.T) {
	p := browser.Open(t, serve(t)+"index.html")
	checked := 0
	must(t, fs.WalkDir(os.DirFS(staged), ".", func(page string, _ fs.DirEntry, err error) error {
		name, isPage := strings.CutSuffix(page, ".md")
		if !isPage {
			return err
		}
		var got struct{ Cut, Selected []string }
		p.Read(fmt.Sprintf(inspect, name+".html", desktop, phone), &got)
		for _, what := range got.Cut {
			t.Errorf("%s is cut off %q", page, what)
		}
		for _, block := range codeBlocks(t, page) {
			checked++
			if !slices.ContainsFunc(got.Selected, func(text string) bool { return strings.TrimSuffix(text, "\n") == block }) {
				t.Errorf("%s: no selection is %q", page, block)
			}
		}
		return nil
	}))
	if checked < 200 {
		t.Errorf("only %d blocks found", checked)
	}
}

func TestPythonReferenceIsShownWhole(t *testing.T) {
	p := browser.Open(t, serve(t)+"index.html")
	modules, err := fs.Glob(os.DirFS(built), "reference/python/raftlock/*.html")
	must(t, err)
	for _, page := range append(modules, "reference/python/raftlock.html") {
		var got struct{ Cut []string }
		p.Read(fmt.Sprintf(inspect, page, desktop, phone), &got)
		if len(got.Cut) > 0 {
			t.Errorf("%s is cut off %q", page, got.Cut)
		}
	}
}

func TestCopyButtonCopiesTheCommands(t *testing.T) {
	for page, c := range map[string]struct{ block, want string }{
		"index.html":      {".highlight-sh:has(.k)", codeBlocks(t, "index.md")[1]},
		"docs/kinds.html": {".highlight-console", `raftlock run --permits 3 printers -- sh -c 'echo "printing on printer $RAFTLOCK_PERMIT"'`},
	} {
		p := open(t, page)
		p.Read(`document.addEventListener("copy", (e) => { window.copied = e.target.value })`, new(any))
		p.ClickOn(c.block + " .copybtn")
		p.Until("window.copied")
		var copied string
		p.Read("window.copied", &copied)
		if copied != c.want {
			t.Errorf("%s: the button copied %q, want %q", page, copied, c.want)
		}
	}
}

func TestEachClientHasItsReference(t *testing.T) {
	site := serve(t)
	for client, text := range map[string]string{"go": "Client.Lock", "python": "AsyncClient", "node": "testing", "java": "com.github.raftlock"} {
		t.Run(client, func(t *testing.T) {
			p := browser.Open(t, site+"docs/clients.html")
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
