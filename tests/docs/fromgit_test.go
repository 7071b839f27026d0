package docs

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

const (
	// gitServer is the address that docs/install-other.md uses for a git server with a copy of
	// this repository.
	gitServer = "https://git.example.com/raftlock"
	// latest is the newest version on the git server of the test.
	latest = "v0.0.1"
)

const importer = `package main

import raftlock "github.com/raftlock/raftlock/sdk/go"

func main() { println(raftlock.ErrLost.Error()) }
`

// docs/install-other.md says how to install the programs and the SDKs from a git server, with
// "go install", "go get" and pip. This test types the same, as a user with an empty home
// directory. Its git server is a repository in a temporary directory, with the files of this
// tree.
func TestInstallFromGitServer(t *testing.T) {
	needs.Only(t, "clients")
	needs.Long(t)
	needs.Programs(t, "git")
	home, app, target := t.TempDir(), t.TempDir(), t.TempDir()
	server := served(t)
	python, _ := devagent.Python(t, root)
	if err := os.WriteFile(filepath.Join(app, "main.go"), []byte(importer), 0o600); err != nil {
		t.Fatal(err)
	}
	env := append(fromCaches(t), "HOME="+home, "GIT_CONFIG_GLOBAL="+filepath.Join(home, ".gitconfig"), "PYTHON="+python, "TARGET="+target)
	run := func(text string) string {
		t.Helper()
		// The environment of Python has the SDK's dependencies already.
		const pip = `pip() { "$PYTHON" -m pip --quiet --disable-pip-version-check "$@" --no-deps --target "$TARGET"; }`
		cmd := exec.CommandContext(t.Context(), "bash", "-euc", pip+"\n"+text)
		cmd.Dir, cmd.Env = app, env
		out, err := cmd.CombinedOutput() // no bound: with an empty cache, Go compiles everything
		if err != nil {
			t.Fatalf("%s: %v\n%s", text, err, out)
		}
		return string(out)
	}
	run("go mod init example.com/app")
	n := 0
	for _, b := range blocks("docs/install-other.md", read(t, "docs/install-other.md")) {
		if name, _ := b.mark("run by:"); name == t.Name() {
			run(strings.ReplaceAll(b.text, gitServer, server))
			n++
		}
	}
	if n < 3 {
		t.Errorf("only %d blocks found", n)
	}
	if said := run("~/go/bin/raftlock --version"); !strings.HasPrefix(said, "raftlock "+latest+" ") {
		t.Errorf("its version is %q", said)
	}
	// The agent takes a minute to compile, so this only finds out what would be compiled.
	run("go install -n github.com/raftlock/raftlock/cmd/sidecar@latest")
	run("go run .") // needs no "go mod tidy" after "go get"
	importable(t, python, target)
}

// served makes a git repository with the files of this tree, committed or not, and
// returns its URL.
func served(t *testing.T) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "raftlock.git")
	for _, args := range [][]string{
		{"init", "--quiet", "--bare", "--initial-branch=main", dir},
		{"--git-dir", dir, "--work-tree", root, "add", "--all", root},
		{"--git-dir", dir, "--work-tree", root, "-c", "user.name=a", "-c", "user.email=a@example.com", "commit", "--quiet", "--message=all"},
		// The version is the same each time, because Go compiles all packages of a new one.
		{"--git-dir", dir, "tag", latest},
	} {
		if out, err := exec.Command("git", args...).CombinedOutput(); err != nil {
			t.Fatalf("git %v: %v\n%s", args, err, out)
		}
	}
	return "file://" + dir
}

// fromCaches returns an environment in which Go and pip take from this host's caches what
// is there. Only the module cache is a new one, because the modules of this test must not
// stay in the user's.
func fromCaches(t *testing.T) []string {
	t.Helper()
	out, err := exec.Command("go", "env", "GOCACHE", "GOMODCACHE", "GOPROXY").Output()
	if err != nil {
		t.Fatal(err)
	}
	of := strings.Split(string(out), "\n")
	env := append(os.Environ(), "GOCACHE="+of[0], "GOMODCACHE="+t.TempDir(), "GOPATH=", "GOBIN=", "GOPRIVATE=", "XDG_CONFIG_HOME=",
		"GOPROXY=file://"+filepath.Join(of[1], "cache", "download")+","+of[2], "GOSUMDB=off",
		// As for "make build", so that most packages are compiled already. Without debug
		// information the programs are linked sooner.
		"CGO_ENABLED=0", "GOFLAGS=-trimpath -modcacherw -ldflags=-w",
		// If the page's settings for git do not work, no other server is asked.
		"GIT_CONFIG_COUNT=1", "GIT_CONFIG_KEY_0=protocol.https.allow", "GIT_CONFIG_VALUE_0=never")
	if cache, err := os.UserCacheDir(); err == nil && os.Getenv("PIP_CACHE_DIR") == "" {
		env = append(env, "PIP_CACHE_DIR="+filepath.Join(cache, "pip"))
	}
	return env
}
