package docs

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/tests/helpers/devagent"
)

// scenes makes real agents and clients print what the pages for failures show.
type scenes struct {
	t *testing.T
	// healthy is the agent of a cluster that works, and stranded the last voter of another one.
	healthy, stranded *devagent.Member
	rounds            int
	failedStart       string // what an agent has printed that could not read its data
}

// scenesPolicy denies one prefix.
const scenesPolicy = "rules: [{locks: billing/*, who: anyone, may: [read]}, {who: anyone, may: [take, read]}]"

func startScenes(t *testing.T) *scenes {
	t.Helper()
	c := devagent.StartCluster(t, devagent.Config{
		Bin: bin, Voters: 1, Dev: true, Policy: scenesPolicy, Tenants: devagent.Shop(), Env: []string{"RAFTLOCK_LOG_LEVEL=info"},
	})
	s := &scenes{t: t, healthy: c.Hosts[0]}
	s.must(c.Tenants.Set(map[string]string{"shop": "lock: [shop/]"}))
	s.takeLocksOfEachKind()
	s.startWithUnreadableData()
	s.loseQuorum()
	return s
}

// play runs the scenes that depend on timing, and returns all that has been printed.
func (s *scenes) play() string {
	s.rounds++
	devagent.Run(s.t, s.stranded.Command("raftlock", "acquire", "stock/other", "--owner", "job-2", "--ttl", "1m", "--timeout", "2s"))
	return s.killHolder(fmt.Sprint("contract/", s.rounds)) +
		s.shell("history", "history never/held", "get never/held", "get ledger/main", "ls --by-user", "status") +
		s.healthy.Log() + s.stranded.Log() + s.failedStart
}

func (s *scenes) takeLocksOfEachKind() {
	s.shell(
		"run jobs/report -- true", "run --shared rates/table -- true", "run --permits 3 partners/geocoder -- true",
		"release db/migrate --token "+s.shell("acquire db/migrate --owner ci-main --ttl 1m"),
		"acquire jobs/forgotten --owner job-1 --ttl 200ms", "run billing/ledger -- true")
	_, err := s.healthy.Client.Lock(s.t.Context(), "jobs/hung", raftlock.WithHoldAtMost(200*time.Millisecond))
	s.must(err)

	_, err = s.healthy.Client.Lock(s.t.Context(), "ledger/main")
	s.must(err)
	for _, priority := range []string{"0", "5"} {
		devagent.Run(s.t, s.healthy.Command("raftlock", "run", "--priority", priority, "ledger/main", "--", "true"))
	}
}

// startWithUnreadableData puts a socket in place of a file in the data directory. Opening it fails, as on a bad disk.
func (s *scenes) startWithUnreadableData() {
	home := s.t.TempDir()
	data := filepath.Join(home, "data")
	s.must(os.Mkdir(data, 0o700))
	s.must(syscall.Mknod(filepath.Join(data, "LOCK"), syscall.S_IFSOCK|0o600, 0))
	out, _ := ends(s.healthy.Command("raftlock-sidecar", "--config=", "--data-dir", data, "--bind", devagent.OwnAddress(),
		"--expect", "1", "--socket", filepath.Join(home, "s"), "--admin-socket", filepath.Join(home, "a")))
	s.failedStart = string(out)
}

// loseQuorum kills two of three voters, while a program on the third holds a lock.
func (s *scenes) loseQuorum() {
	c := devagent.StartCluster(s.t, devagent.Config{Bin: bin, Voters: 3})
	s.stranded = c.Leader(s.t) // a follower would blame the dead leader for a while, and only then the quorum
	client, err := raftlock.NewClient(raftlock.WithSocket(s.stranded.Socket), raftlock.WithGrace(0), raftlock.WithTTL(3*time.Second))
	s.must(err)
	s.t.Cleanup(func() { _ = client.Close() }) // it cannot reach its cluster
	_, err = client.Lock(s.t.Context(), "stock/main")
	s.must(err)
	for _, m := range c.Hosts {
		if m != s.stranded {
			m.Kill()
		}
	}
}

// killHolder lets a Python program wait for its own lock, and kills it when another waiter has become slow too.
func (s *scenes) killHolder(name string) string {
	python, env := devagent.Python(s.t, root)
	cmd := exec.Command(python, "testdata/mistakes.py", name)
	cmd.Env = append(s.healthy.Env(), env...)
	program := devagent.Run(s.t, cmd)
	s.awaitWaiters(name, 1)

	granted := make(chan error, 1)
	go func() {
		_, err := s.healthy.Client.Lock(s.t.Context(), name)
		granted <- err
	}()
	s.awaitWaiters(name, 2)
	time.Sleep(1200 * time.Millisecond) // waits are reported after a second
	printed := s.shell("get " + name)
	program.Kill()
	s.must(<-granted)
	return printed + program.Log()
}

func (s *scenes) awaitWaiters(name string, want uint64) {
	ctx, cancel := context.WithTimeout(s.t.Context(), bound)
	defer cancel()
	devagent.Await(s.t, bound, fmt.Sprint(want, " waiters of ", name), func() bool {
		info, err := s.healthy.Client.Get(ctx, name)
		s.must(err)
		return info.Waiters >= want
	})
}

// shell runs raftlock with each list of arguments, and returns the output. Some of these commands are meant to fail.
func (s *scenes) shell(commands ...string) (printed string) {
	for _, arguments := range commands {
		out, _ := ends(s.healthy.Command("raftlock", strings.Fields(arguments)...))
		printed += string(out)
	}
	return printed
}

func (s *scenes) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}
