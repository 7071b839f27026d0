//go:build docker

package docker

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/markdown"
)

const (
	// engine is the Docker of host.sh. The tests delete containers and volumes, so they use no other.
	engine = "unix:///mnt/docker/docker.sock"
	// commandTimeout is long enough for a build without a cache.
	commandTimeout = 10 * time.Minute
	awaitTimeout   = time.Minute
)

func TestMain(m *testing.M) {
	if len(os.Args) == 3 && os.Args[1] == "hold" {
		hold(os.Args[2])
	}
	if os.Getenv("DOCKER_HOST") != engine {
		fmt.Fprintln(os.Stderr, `these tests need an engine of their own: run "make release-check STEPS=docker"`)
		os.Exit(64)
	}
	os.Exit(m.Run())
}

// A shell runs the scripts of one test as root, in the root of the repository.
type shell struct{ *testing.T }

// newShell removes all containers, networks and volumes when the test ends. Images stay.
func newShell(t *testing.T) shell {
	s := shell{t}
	t.Cleanup(func() {
		if t.Failed() {
			logs, _ := s.try(`docker ps --all; for c in $(docker ps --all --format '{{.Names}}'); do echo "== $c"; docker logs --tail 30 $c; done`)
			t.Log(logs)
		}
		s.run("docker ps --all --quiet | xargs -r docker rm --force; docker network prune --force; docker volume prune --force")
	})
	return s
}

// try returns a script's standard output and standard error together.
func (s shell) try(script string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), commandTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-e", "-o", "pipefail", "-c", script)
	cmd.WaitDelay = time.Second
	out, err := cmd.CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

func (s shell) run(script string) string {
	s.Helper()
	out, err := s.try(script)
	if err != nil {
		s.Fatalf("%s: %v\n%s", script, err, out)
	}
	return out
}

// want runs a script, and returns what the last group of pattern matches in its output.
func (s shell) want(pattern, script string) string {
	s.Helper()
	out := s.run(script)
	found := regexp.MustCompile(pattern).FindStringSubmatch(out)
	if found == nil {
		s.Fatalf("%s: no %q in\n%s", script, pattern, out)
	}
	return found[len(found)-1]
}

// await is like want, but repeats the script until its output matches, whatever its exit status.
func (s shell) await(pattern, script string) string {
	s.Helper()
	for deadline := time.Now().Add(awaitTimeout); ; time.Sleep(200 * time.Millisecond) {
		out, _ := s.try(script)
		if found := regexp.MustCompile(pattern).FindStringSubmatch(out); found != nil {
			return found[len(found)-1]
		}
		if time.Now().After(deadline) {
			s.Fatalf("%s: after %v, no %q in\n%s", script, awaitTimeout, pattern, out)
		}
	}
}

// blocks returns the blocks of the guide that name a test, without sudo. There must be count of them.
func (s shell) blocks(test string, count int) (blocks []string) {
	s.Helper()
	for _, found := range markdown.Blocks(s.run("cat docs/containers.md")) {
		if found.RunBy() == test {
			blocks = append(blocks, strings.ReplaceAll(found.Text, "sudo ", ""))
		}
	}
	if len(blocks) != count {
		s.Fatalf("%d blocks of containers.md name %s, want %d", len(blocks), test, count)
	}
	return blocks
}
