package docs

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// gunicornSettings makes the first worker take a lock and print who it is. Then it stops the server.
const gunicornSettings = `
import os, raftlock

def app(environ, start_response): ...

def post_worker_init(worker):
    with raftlock.Client() as client, client.lock("report", timeout=60):
        print("worker:", os.getresuid(), os.getresgid(), os.getgroups(), flush=True)
    raise SystemExit(3)  # "failed to boot"
`

// Root starts gunicorn as Troubleshooting says. A worker then gets its lock, and has nothing left of root.
func TestGunicornWorkerHasOnlyTheSocketsGroup(t *testing.T) {
	if !needs.Root(t, "no gunicorn changes its user") {
		return
	}
	t.Parallel()
	needs.Programs(t, "setpriv")
	python, env := devagent.Python(t, root)
	dir, err := os.MkdirTemp("", "gunicorn") // the parent of t.TempDir is closed to other users
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(err)
	defer os.RemoveAll(dir)
	agent, socket := devagent.Start(t, bin), filepath.Join(dir, "raftlock.sock")
	must(os.Chmod(dir, 0o755))
	must(os.Link(agent.Socket, socket))
	must(os.Chown(socket, 0, 4002))
	must(os.Chmod(socket, 0o660))
	must(os.WriteFile(filepath.Join(dir, "settings.py"), []byte(gunicornSettings), 0o644))

	advice := regexp.MustCompile("`([^`]*gunicorn --user[^`]*)`").FindStringSubmatch(read(t, "docs/operate.md"))
	if advice == nil {
		t.Fatal("docs/operate.md has no command for gunicorn")
	}
	command := strings.NewReplacer("gunicorn", python+" -m gunicorn", "app", "4001", "raftlock", "4002").Replace(advice[1])
	cmd := exec.Command("sh", "-c", command+" --preload --no-control-socket --config settings.py --bind unix:web settings:app")
	cmd.Dir, cmd.Env = dir, append(append(agent.Env(), env...), "RAFTLOCK_SOCKET="+socket)
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Groups: []uint32{0}}} // as after sudo
	if out, _ := ends(cmd); !strings.Contains(string(out), "worker: (4001, 4001, 4001) (4002, 4002, 4002) []") {
		t.Errorf("%s prints:\n%s", command, out)
	}
}
