package docs

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var image = regexp.MustCompile(`!\[[^]]*\]\(([^)]+)\)`)

// shown returns the pictures that the installed pages show.
func shown(t *testing.T) (all []string) {
	t.Helper()
	for _, page := range pages(t) {
		if !strings.HasPrefix(page, "docs/") {
			continue
		}
		for _, m := range image.FindAllStringSubmatch(read(t, page), -1) {
			all = append(all, m[1])
		}
	}
	if len(all) == 0 {
		t.Error("no page shows a picture: is the pattern still right?")
	}
	return all
}

var unitName = regexp.MustCompile(`raftlock[\w-]*\.(?:service|socket)`)

// docs/install-other.md tells root to run deploy/install.sh. The script must put everything
// in its place, which is below a directory in this test. It must also install the units
// that docs/install.md tells people to enable.
func TestInstallScript(t *testing.T) {
	to := t.TempDir()
	// The second installation, as in an upgrade, changes nothing and keeps the settings.
	const twice = `"$0"; echo 'name: a' >"$DESTDIR/etc/raftlock/sidecar.yaml"; cp -a "$DESTDIR" "$1"; "$0"; diff -r "$DESTDIR" "$1"`
	install := exec.Command("sh", "-ec", twice, filepath.Join(root, "deploy", "install.sh"), filepath.Join(t.TempDir(), "first"))
	install.Env = append(os.Environ(), "BIN="+bin, "DESTDIR="+to)
	if out, err := ends(install); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	for _, path := range []string{"usr/bin/raftlock-sidecar", "usr/bin/raftlock", "usr/lib/sysusers.d/raftlock.conf"} {
		if _, err := os.Stat(filepath.Join(to, path)); err != nil {
			t.Error(err)
		}
	}
	// Operators are told to write a settings file, which needs its directory, and to read
	// a page, which must be there.
	if d, err := os.Stat(filepath.Join(to, "etc/raftlock")); err != nil || d.Mode() != fs.ModeDir|0o755 {
		t.Errorf("/etc/raftlock: %v, %v", d, err)
	}
	_, page, _ := strings.Cut(read(t, "deploy/systemd/raftlock.service"), "Documentation=file://")
	page, _, _ = strings.Cut(page, "\n")
	if p, err := os.Stat(filepath.Join(to, page)); err != nil || !p.Mode().IsRegular() {
		t.Errorf("the documentation of the service, %q: %v", page, err)
	}
	for _, name := range append(shown(t), "alerts.yaml", "dashboard.json", "check.sh") {
		if _, err := os.Stat(filepath.Join(to, "usr/share/doc/raftlock", name)); err != nil {
			t.Errorf("a page shows %s: %v", name, err)
		}
	}
	// The source keeps the linked pages beside their code, and in a package they are beside the others.
	for page, linked := range map[string]string{
		"faq.md": "payment.md", "how-tested.md": "promise.md",
		"promise.md": "simulation.md", "payment.md": "fencing.md", "README.md": "python.md", "go.md": "fencing.md",
		"protect.md": "check.md", "check.md": "check.sh",
	} {
		docs := filepath.Join(to, "usr/share/doc/raftlock")
		if text, err := os.ReadFile(filepath.Join(docs, page)); err != nil || !strings.Contains(string(text), "]("+linked) {
			t.Errorf("the installed %s has no link to %s: %v", page, linked, err)
		}
		if _, err := os.Stat(filepath.Join(docs, linked)); err != nil {
			t.Error(err)
		}
	}
	installedLinksWork(t, filepath.Join(to, "usr/share/doc/raftlock"))
	n := 0
	for _, b := range blocks("docs/install.md", read(t, "docs/install.md")) {
		for line := range strings.Lines(b.text) {
			for _, unit := range unitName.FindAllString(line, -1) {
				n++
				if _, err := os.Stat(filepath.Join(to, "usr/lib/systemd/system", unit)); err != nil {
					t.Errorf("%s: %v", b, err)
				}
			}
		}
	}
	if n < 3 {
		t.Errorf("only %d units found", n)
	}
}

var relativeLink = regexp.MustCompile(`\]\(([^)#:\s]+)[)#]`)

func installedLinksWork(t *testing.T, docs string) {
	t.Helper()
	installed, err := filepath.Glob(filepath.Join(docs, "*.md"))
	if err != nil {
		t.Fatal(err)
	}
	links := 0
	for _, page := range installed {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range relativeLink.FindAllStringSubmatch(string(text), -1) {
			links++
			if _, err := os.Stat(filepath.Join(docs, m[1])); err != nil {
				t.Errorf("the installed %s links to %s, which is not installed", filepath.Base(page), m[1])
			}
		}
	}
	if links < 500 {
		t.Errorf("only %d links found", links)
	}
}
