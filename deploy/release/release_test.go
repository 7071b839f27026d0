package release

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// find returns what the pattern's group matches first in a file.
func find(t *testing.T, path, pattern string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	m := regexp.MustCompile("(?m)" + pattern).FindSubmatch(text)
	if m == nil {
		t.Fatalf("%s has no %s", path, pattern)
	}
	return string(m[1])
}

// The changelog says which version "make release" builds. The clients repeat it.
func TestVersionsAgree(t *testing.T) {
	newest := find(t, "../../CHANGELOG.md", `^## (\S+)`)
	for file, pattern := range map[string]string{
		"sdk/python/pyproject.toml": `^version = "(.+)"`,
		"sdk/node/package.json":     `^  "version": "(.+)"`,
		"sdk/java/pom.xml":          `^  <version>(.+)</version>`,
	} {
		if version := find(t, "../../"+file, pattern); version != newest {
			t.Errorf("the changelog begins with version %s, and %s has version %s", newest, file, version)
		}
	}
}

func TestFilesOfThePackageExist(t *testing.T) {
	text, err := os.ReadFile("nfpm.yaml")
	if err != nil {
		t.Fatal(err)
	}
	scripts := regexp.MustCompile(`deploy/release/\S+\.sh`).FindAllString(string(text), -1)
	if len(scripts) != 3 {
		t.Errorf("the package has the scripts %q", scripts)
	}
	for _, script := range scripts {
		if out, err := exec.Command("sh", "-n", filepath.Join("../..", script)).CombinedOutput(); err != nil {
			t.Errorf("%s: %v: %s", script, err, out)
		}
	}
}

// calls runs a maintainer script as if systemd and the agent were running, and returns the commands
// that it has called. They only print their arguments.
func calls(t *testing.T, script, args string) string {
	t.Helper()
	text, err := os.ReadFile(script)
	if err != nil {
		t.Fatal(err)
	}
	bin := t.TempDir()
	for _, name := range []string{"systemctl", "systemd-run", "systemd-sysusers", "deb-systemd-invoke"} {
		if err := os.WriteFile(filepath.Join(bin, name), []byte("#!/bin/sh\necho "+name+" \"$@\"\n"), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	booted := strings.ReplaceAll(string(text), "/run/systemd/system", bin)
	cmd := exec.Command("sh", append([]string{"-c", booted, script}, strings.Fields(args)...)...)
	cmd.Env = []string{"PATH=" + bin}
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Errorf("%s %s: %v: %s", script, args, err, out)
	}
	return string(out)
}

// An upgrade must not stop the agent, and a removal must. dpkg says in words which of them it is,
// and rpm by how many versions stay. Under dpkg, only deb-systemd-invoke may stop or restart the
// agent, because it obeys policy-rc.d.
func TestScriptsStopAndRestartTheAgent(t *testing.T) {
	const units = "raftlock.service raftlock.socket raftlock-admin.socket"
	changes := regexp.MustCompile(`(?m)^.*(start|stop|disable) raftlock.*$`)
	for _, c := range []struct{ script, args, want string }{
		{"preremove.sh", "remove", "deb-systemd-invoke stop " + units + "; systemctl --quiet disable " + units},
		{"preremove.sh", "upgrade 0.3.0", ""},
		{"preremove.sh", "0", "systemctl stop " + units + "; systemctl --quiet disable " + units},
		{"preremove.sh", "1", ""},
		{"postinstall.sh", "configure 0.2.0", "deb-systemd-invoke restart raftlock.service"},
		{"postinstall.sh", "abort-upgrade 0.3.0", "deb-systemd-invoke restart raftlock.service"},
		{"postinstall.sh", "2", "systemctl restart raftlock.service"},
	} {
		if got := strings.Join(changes.FindAllString(calls(t, c.script, c.args), -1), "; "); got != c.want {
			t.Errorf("%s %s calls %q, want %q", c.script, c.args, got, c.want)
		}
	}
}

// Root's umask may hide new files from others, who need the man pages and the completions. The
// directory with the settings belongs to the administrator, who may have closed it.
func TestInstalledFilesCanBeRead(t *testing.T) {
	bin, root := t.TempDir(), t.TempDir()
	for _, program := range []string{"raftlock", "raftlock-sidecar"} {
		if err := os.WriteFile(filepath.Join(bin, program), []byte("#!/bin/sh\n"), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	settings := filepath.Join(root, "etc/raftlock")
	if err := os.MkdirAll(settings, 0o750); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("sh", "-c", "umask 077; ../install.sh")
	cmd.Env = append(os.Environ(), "BIN="+bin, "DESTDIR="+root, "PREFIX=/usr")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if info, err := os.Stat(settings); err != nil || info.Mode().Perm() != 0o750 {
		t.Errorf("the folder with the settings: %v, %v", info.Mode(), err)
	}
	files := 0
	if err := filepath.WalkDir(filepath.Join(root, "usr"), func(path string, e fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		files++
		if info, err := e.Info(); err != nil || info.Mode().Perm()&0o044 != 0o044 {
			t.Errorf("%s: %v, %v", path, info.Mode(), err)
		}
		return nil
	}); err != nil || files < 20 {
		t.Errorf("%d files: %v", files, err)
	}
}

// The man pages are made of pages of docs. Every flag has to arrive, and no Markdown.
func TestManualPages(t *testing.T) {
	for _, page := range []string{"reference-cli.md", "reference-sidecar.md"} {
		text, err := os.ReadFile("../../docs/" + page)
		if err != nil {
			t.Fatal(err)
		}
		out, err := exec.Command("awk", "-f", "../manual.awk", "../../docs/"+page).Output()
		if err != nil {
			t.Fatal(err)
		}
		flags, listed := strings.Count(string(text), "\n| `--"), strings.Count(string(out), "\n.TP\n.B \\-\\-")
		if flags < 20 || flags != listed {
			t.Errorf("%s has %d flags, and its man page %d", page, flags, listed)
		}
		if left := regexp.MustCompile("(?m)`|^\\| |^<!--").Find(out); left != nil {
			t.Errorf("the man page of %s has %q", page, left)
		}
	}
}
