package raftlock_test

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

const ourModule = "github.com/raftlock/raftlock"

// These lists say what may come with the SDK: of this module only these packages, of
// other modules any package.
var (
	ownWithSDK = []string{"api/raftlock/v1", "internal/finding", "api/health", "internal/backlog", "internal/closing", "internal/errortext", "internal/names", "internal/plainowner", "internal/resumes", "internal/traceparent", "internal/trylimit", "sdk/go", "sdk/go/guard", "sdk/go/internal/logqueue", "sdk/go/internal/managed"}
	// othersWithSDK has gRPC, the API of OpenTelemetry (not its SDK), and their
	// dependencies.
	othersWithSDK = []string{"golang.org/x/net", "golang.org/x/sys", "golang.org/x/text",
		"google.golang.org/genproto/googleapis/rpc", "google.golang.org/grpc", "google.golang.org/protobuf",
		"go.opentelemetry.io/otel", "go.opentelemetry.io/otel/trace", "go.opentelemetry.io/otel/metric",
		"go.opentelemetry.io/otel/log", "go.opentelemetry.io/auto/sdk",
		"github.com/go-logr/logr", "github.com/go-logr/stdr", "github.com/cespare/xxhash/v2"}
)

const consumerProgram = `package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/sdk/go/guard"
)

func main() {
	g := guard.InMemory()
	if err := g.Check("report", 1); err != nil {
		panic(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_, err := raftlock.NewSession(ctx, raftlock.WithSocket(os.Args[1]))
	fmt.Println(err)
}
`

// TestConsumersModule builds what an application has: a module of its own that knows only
// the SDK. "go mod tidy" and the build must work, and the module must not get any part of
// the agent.
func TestConsumersModule(t *testing.T) {
	needs.Only(t, "clients")
	needs.Long(t)
	root, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	for name, text := range map[string]string{
		"main.go": consumerProgram,
		"go.mod":  "module example.com/consumer\n\ngo 1.27.0\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("GOFLAGS", "-mod=mod -trimpath") // as the Makefile compiles, so the cache has the libraries
	t.Setenv("GOWORK", "off")
	in(t, dir, "go", "mod", "edit", "-require", ourModule+"@v0.0.0", "-replace", ourModule+"="+root) // as the quickstart says
	in(t, dir, "go", "mod", "tidy")
	in(t, dir, "go", "build", "-o", "consumer", ".")
	nobody := filepath.Join(dir, "no.sock")
	if said := in(t, dir, "./consumer", nobody); !strings.Contains(said, nobody) || !strings.Contains(said, "set RAFTLOCK_SOCKET") {
		t.Errorf("it says %q", said)
	}
	in(t, dir, "go", "list", "-m", "all") // what licence checks and updaters call, and inventories
	deps := in(t, dir, "go", "list", "-deps", "-f", "{{if .Module}}{{.Module.Path}} {{.ImportPath}}{{end}}", ".")
	for line := range strings.Lines(deps) {
		module, path, found := strings.Cut(strings.TrimSpace(line), " ")
		own := strings.TrimPrefix(path, ourModule+"/")
		switch {
		case !found, module == "example.com/consumer":
		case module == ourModule && slices.Contains(ownWithSDK, own):
		case slices.Contains(othersWithSDK, module):
		default:
			t.Errorf("the SDK brings %s of %s", path, module)
		}
	}
	if !strings.Contains(deps, ourModule+"/sdk/go/guard\n") {
		t.Errorf("no guard among %s", deps)
	}
}

// importer returns a module that imports the SDK, and these modules at these versions.
func importer(t *testing.T, modules ...string) (dir string) {
	t.Helper()
	root, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	dir = t.TempDir()
	t.Setenv("GOWORK", "off")
	in(t, dir, "go", "mod", "init", "example.com/app")
	in(t, dir, "go", "mod", "edit", "-require", ourModule+"@v0.0.0", "-replace", ourModule+"="+root)
	program := "package app\nimport _ \"" + ourModule + "/sdk/go\"\n"
	for _, module := range modules {
		in(t, dir, "go", "mod", "edit", "-require", module)
		path, _, _ := strings.Cut(module, "@")
		program += "import _ \"" + path + "\"\n"
	}
	if err := os.WriteFile(filepath.Join(dir, "app.go"), []byte(program), 0o600); err != nil {
		t.Fatal(err)
	}
	return dir
}

// An importer builds with either version of raft-boltdb.
func TestConsumerWithRaftBoltdb(t *testing.T) {
	needs.Only(t, "clients")
	needs.Long(t)
	for _, version := range []string{"v2.3.0", "v2.3.1"} {
		dir := importer(t, "github.com/hashicorp/raft-boltdb/v2@"+version)
		in(t, dir, "go", "mod", "tidy")
		in(t, dir, "go", "build", ".")
	}
}

// Our go.mod raises raft to a version that cannot use the go-metrics of memberlist v0.7.0. If this test
// fails because that has changed, update install-other.md and decision 0001.
func TestConsumerWithNewMemberlist(t *testing.T) {
	needs.Only(t, "clients")
	needs.Long(t)
	const raft = "github.com/hashicorp/raft"
	dir := importer(t, raft+"@v1.6.0", "github.com/hashicorp/memberlist@v0.7.0")
	if said := in(t, dir, "sh", "-c", "! go mod tidy 2>&1"); !strings.Contains(said, "go-metrics/compat") {
		t.Errorf("go mod tidy says %s", said)
	}
	in(t, dir, "go", "mod", "edit", "-replace", raft+"="+raft+"@v1.6.0") // as install-other.md says
	in(t, dir, "go", "mod", "tidy")
	in(t, dir, "go", "build", ".")
}

// The guard is also for programs that do not want gRPC.
func TestGuardBringsNothing(t *testing.T) {
	needs.Long(t)                                  // Go's cache does not see what "go list" reads
	t.Setenv("GOFLAGS", "-mod=readonly -trimpath") // this test must not change the go.mod of this tree
	deps := in(t, ".", "go", "list", "-deps", "-f", "{{if .Module}}{{.Module.Path}} {{.ImportPath}}{{end}}", "./guard")
	for line := range strings.Lines(deps) {
		line = strings.TrimSpace(line)
		if line != "" && line != ourModule+" "+ourModule+"/sdk/go/guard" && !strings.HasPrefix(line, "golang.org/x/sys ") {
			t.Errorf("the guard brings %s", line)
		}
	}
}

// in runs a command in dir and returns what it printed.
func in(t *testing.T, dir string, command ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Dir, cmd.WaitDelay = dir, 5*time.Second
	out, err := cmd.Output()
	if err != nil {
		var said []byte
		if exit, ok := err.(*exec.ExitError); ok {
			said = exit.Stderr
		}
		t.Fatalf("%s: %v\n%s", strings.Join(command, " "), err, said)
	}
	return string(out)
}
