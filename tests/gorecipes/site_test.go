//go:build recipe

package gorecipes

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/markdown"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

const (
	root = "../.."
	// bound is longer than anything here takes.
	bound = 3 * time.Minute
)

var bin string

func TestMain(m *testing.M) {
	needs.SlowPackage(m)
	os.Exit(devagent.Main(m, root, &bin))
}

var must = devagent.Must

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	must(t, err)
	return string(text)
}

// recipe builds the program of the page that names this test, with the file yours.go in dir.
// changes are pairs of old and new text.
func recipe(t *testing.T, page, dir string, changes ...string) (program string) {
	t.Helper()
	blocks := markdown.Blocks(read(t, root+"/docs/"+page))
	i := slices.IndexFunc(blocks, func(b markdown.Block) bool { return b.Language == "go" && b.RunBy() == t.Name() })
	if i < 0 {
		t.Fatalf("no Go block of %s names this test", page)
	}
	tmp := t.TempDir()
	main, yours, program := filepath.Join(tmp, "main.go"), filepath.Join(tmp, "yours.go"), filepath.Join(tmp, dir)
	must(t, os.WriteFile(main, []byte(strings.NewReplacer(changes...).Replace(blocks[i].Text)), 0o600))
	must(t, os.WriteFile(yours, []byte(read(t, dir+"/yours.go")), 0o600))
	devagent.Output(t, exec.Command("go", "build", "-tags=recipe", "-ldflags=-w", "-o", program, main, yours))
	return program
}

// sideBySide runs each scenario at a site of its own. They mostly wait, so all run at once.
func sideBySide(t *testing.T, program string, env []string, scenarios map[string]func(*site)) {
	var all sync.WaitGroup
	for name, scenario := range scenarios {
		all.Go(func() {
			t.Run(name, func(t *testing.T) { scenario(newSite(t, program, env)) })
		})
	}
	all.Wait()
}

// A site has two hosts. The agent of a is a forwarder, and that of b the only voter.
type site struct {
	*testing.T
	dir, program string
	env          []string
	agents       map[string]*devagent.Member
	replicas     map[string]*devagent.Process // the latest of each host
}

func newSite(t *testing.T, program string, env []string) *site {
	t.Helper()
	c := devagent.StartCluster(t, devagent.Config{Bin: bin, Voters: 1})
	s := &site{T: t, dir: c.Dir, program: program, env: env, replicas: map[string]*devagent.Process{}}
	s.agents = map[string]*devagent.Member{"a": c.AddHost(t, "--role", "forwarder"), "b": c.Hosts[0]}
	must(t, os.WriteFile(s.path("journal"), nil, 0o600))
	c.AwaitReady(t)
	return s
}

func (s *site) path(name string) string { return filepath.Join(s.dir, name) }

// command returns a command on a host. A host without an agent gets a socket that does not exist.
func (s *site) command(host, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(s.Context(), program, args...)
	cmd.Env = append(os.Environ(), "RAFTLOCK_SOCKET="+s.path(host+".sock"))
	if agent, ok := s.agents[host]; ok {
		cmd.Env = agent.Env()
	}
	return cmd
}

func (s *site) raftlock(host string, args ...string) string {
	s.Helper()
	return devagent.Output(s, s.command(host, filepath.Join(bin, "raftlock"), args...))
}

// start starts the replica of a host.
func (s *site) start(host string, env ...string) *devagent.Process {
	cmd := s.command(host, s.program)
	cmd.Env = slices.Concat(cmd.Env, s.env, env, []string{"REPLICA=" + host, "JOURNAL=" + s.path("journal")})
	s.replicas[host] = devagent.Run(s, cmd)
	return s.replicas[host]
}

// exits waits for the end of a replica, and checks its exit status.
func (s *site) exits(replica *devagent.Process, status int) {
	s.Helper()
	if !replica.Exits(bound) {
		s.Fatalf("the replica has not ended after %v", bound)
	}
	if state := replica.Cmd.ProcessState; state.ExitCode() != status {
		s.Errorf("the replica ended with %v, want status %d", state, status)
	}
}

// outage freezes the agent of a for 15 s.
func (s *site) outage() {
	s.agents["a"].Pause()
	time.Sleep(15 * time.Second)
	s.agents["a"].Resume()
}

func (s *site) until(what string, done func() bool) {
	s.Helper()
	devagent.Await(s, bound, what, done)
}

func (s *site) logs(host, text string) {
	s.Helper()
	s.until(host+" logs "+text, func() bool { return strings.Contains(s.replicas[host].Log(), text) })
}

// A turn is a time in which only one worker wrote to the journal.
type turn struct {
	who      string
	from, to time.Time
}

// turns waits until the journal has n turns. It fails if two workers have overlapped.
func (s *site) turns(n int) (all []turn) {
	s.Helper()
	s.until(fmt.Sprint("turn ", n, " begins"), func() bool { all = s.journal(); return len(all) >= n })
	time.Sleep(time.Second) // an earlier worker that goes on would write now
	return s.journal()
}

func (s *site) journal() (all []turn) {
	s.Helper()
	for line := range strings.Lines(read(s.T, s.path("journal"))) {
		var who string
		var millis int64
		if _, err := fmt.Sscan(line, &who, &millis); err != nil || !strings.HasSuffix(line, "\n") {
			break // it is being written
		}
		at := time.UnixMilli(millis)
		switch i := slices.IndexFunc(all, func(t turn) bool { return t.who == who }); i {
		case -1:
			all = append(all, turn{who, at, at})
		case len(all) - 1:
			all[i].to = at
		default:
			s.Fatalf("%s works beside %s", who, all[len(all)-1].who)
		}
	}
	return all
}
