package systemd

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// patience bounds what should take a moment, on a host that is busy.
const patience = time.Minute

// host is a systemd that booted, with the agent installed.
type host struct {
	t   *testing.T
	pid int // systemd's, here
}

var must = devagent.Must

// bin is the directory with the programs, or with links to them.
var bin string

func TestMain(m *testing.M) {
	needs.SlowPackage(m)
	os.Exit(devagent.Main(m, "../..", &bin))
}

// programs returns the directory with the programs themselves. Links would lead nowhere on the booted host.
func programs(t *testing.T) (dir string) {
	t.Helper()
	program, err := filepath.EvalSymlinks(filepath.Join(bin, "raftlock"))
	must(t, err)
	return filepath.Dir(program)
}

// boot starts a host. env has variables for testdata/boot.sh.
func boot(t *testing.T, env ...string) *host {
	t.Helper()
	return bootUntil(t, "raftlock.service", env...)
}

// bootUntil is like boot, and returns when a unit is active.
func bootUntil(t *testing.T, unit string, env ...string) *host {
	t.Helper()
	tree, err := filepath.Abs("../..")
	must(t, err)
	cmd := exec.Command("testdata/boot.sh", tree, programs(t))
	cmd.Env = append(os.Environ(), env...)
	systemd := devagent.Run(t, cmd)
	h := &host{t: t}
	t.Cleanup(func() {
		if t.Failed() && h.pid != 0 {
			log, _ := h.run("cat", "/run/agent.log")
			t.Logf("the agent:\n%s", log)
		}
		// unshare kills systemd with itself, and systemd's end is everybody's.
		systemd.Kill()
		h.until("its processes end", h.ended)
		if out, err := exec.Command("testdata/boot.sh", tree, bin, "sweep").CombinedOutput(); err != nil {
			t.Errorf("remove its control groups: %v: %s", err, out)
		}
	})
	h.until("systemd boots", func() error {
		if !systemd.Running() {
			t.Fatal("it ended")
		}
		children, err := os.ReadFile(fmt.Sprintf("/proc/%d/task/%[1]d/children", cmd.Process.Pid))
		if err != nil {
			return err
		}
		if h.pid, err = strconv.Atoi(strings.TrimSpace(string(children))); err != nil {
			return err
		}
		_, err = h.run("systemctl", "is-active", unit)
		return err
	})
	return h
}

// ended is nil when systemd has: the first process of a PID namespace ends last.
// Whoever inherited it may leave it a zombie.
func (h *host) ended() error {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", h.pid))
	if err != nil || bytes.Contains(text, []byte(") Z ")) {
		return nil
	}
	return fmt.Errorf("%s", text)
}

func (h *host) until(what string, ask func() error) {
	h.t.Helper()
	devagent.Until(h.t, patience, what, ask)
}

func (h *host) command(args ...string) *exec.Cmd {
	cmd := exec.Command("nsenter", append([]string{"--target", strconv.Itoa(h.pid), "--all", "--"}, args...)...)
	// The agent would report the tests' variables as unknown settings.
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "RAFTLOCK_") })
	return cmd
}

// run is for what must end: it tells what was said, and how it ended.
func (h *host) run(args ...string) (string, error) {
	out, err := h.command(args...).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w: %s", strings.Join(args, " "), err, out)
	}
	return strings.TrimSpace(string(out)), err
}

func (h *host) must(args ...string) string {
	h.t.Helper()
	out, err := h.run(args...)
	must(h.t, err)
	return out
}

// show is one property of the agent's unit.
func (h *host) show(property string) string {
	h.t.Helper()
	return h.must("systemctl", "show", "--value", "--property="+property, "raftlock.service")
}

// as runs a command as a user who is no more than a member of a group.
func as(group string, args ...string) []string {
	return append([]string{"setpriv", "--reuid=nobody", "--regid=nogroup", "--groups=" + group}, args...)
}

// once connects to the application socket, asks once and wants an answer.
func (h *host) once() error {
	c, err := net.Dial("unix", fmt.Sprintf("/proc/%d/root/run/raftlock.sock", h.pid))
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	if _, err := io.WriteString(c, "GET /cluster/info HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n"); err != nil {
		return err
	}
	all, err := io.ReadAll(c)
	if err == nil && !bytes.HasPrefix(all, []byte("HTTP/1.1 ")) {
		err = fmt.Errorf("answered %q", all)
	}
	return err
}

// hammer connects again and again until the end, and tells how often and what
// the slowest took.
func (h *host) hammer() (end func() (served int, slowest time.Duration)) {
	over := make(chan struct{})
	var mu sync.Mutex
	var served int
	var slowest time.Duration
	var clients sync.WaitGroup
	for range 4 {
		clients.Go(func() {
			for {
				select {
				case <-over:
					return
				default:
				}
				began := time.Now()
				if err := h.once(); err != nil {
					h.t.Errorf("a connection was not served: %v", err)
				}
				mu.Lock()
				served, slowest = served+1, max(slowest, time.Since(began))
				mu.Unlock()
			}
		})
	}
	return func() (int, time.Duration) {
		close(over)
		clients.Wait()
		return served, slowest
	}
}

// The installed units on a systemd of their own.
func TestAgentUnderSystemd(t *testing.T) {
	if !needs.Root(t, "no systemd is booted, and the units are checked by systemd-analyze alone") {
		return
	}
	needs.Programs(t, needs.Systemd...)
	h := boot(t)
	h.until("the agent leads, and says so", func() error {
		if got := h.show("StatusText"); got != "leader, 0 sessions" {
			return errors.New(got)
		}
		return nil
	})
	h.until("it serves", func() error {
		_, err := h.run("raftlock", "status", "--want", "serving")
		return err
	})
	t.Run("files", h.files)
	t.Run("sandbox", h.sandbox)
	t.Run("restart", h.restart)
	t.Run("watchdog", h.watchdog)
	t.Run("signals", h.signals)
	t.Run("credential", h.credential)
	t.Run("stop", h.stop)
}

func (h *host) files(t *testing.T) {
	for path, want := range map[string]string{
		"/run/raftlock.sock":       "root raftlock 660",
		"/run/raftlock-admin.sock": "root root 600",
		"/var/lib/raftlock":        "raftlock raftlock 700",
	} {
		if got := h.must("stat", "--format=%U %G %a", path); got != want {
			t.Errorf("%s: %s, want %s", path, got, want)
		}
	}
	if out, err := h.run(as("raftlock", "raftlock", "status")...); err != nil {
		t.Errorf("a member of the group: %v\n%s", err, out)
	}
	if _, err := h.run(as("nogroup", "raftlock", "status")...); err == nil {
		t.Error("a stranger may use the application socket")
	}
	// Nobody holds it, which only the agent can know.
	if out, err := h.run("raftlock", "admin", "force-release", "nobodys"); err != nil && !strings.Contains(err.Error(), "nobodys") {
		t.Errorf("root at the administrator's socket: %v %s", err, out)
	}
	if _, err := h.run(as("raftlock", "raftlock", "admin", "voters", "1")...); err == nil || !strings.Contains(err.Error(), "permission denied") {
		t.Errorf("a member of the group at the administrator's socket: %v", err)
	}
	// This command goes to the application socket, where only a policy could allow it.
	if _, err := h.run(as("raftlock", "raftlock", "admin", "force-release", "nobodys")...); err == nil || !strings.Contains(err.Error(), "there is no policy") {
		t.Errorf("a member of the group takes a lock away: %v", err)
	}
}

// The sandbox leaves what callers are known by.
func (h *host) sandbox(t *testing.T) {
	h.must("systemctl", "start", "sandbox.service")
	lines := strings.Split(h.must("cat", "/run/sandbox.log"), "\n")
	if len(lines) != 2 || !strings.HasPrefix(lines[0], "1 (systemd) ") || len(lines[1]) != 36 {
		t.Errorf("it reads %q", lines)
	}
	log := h.must("cat", "/run/agent.log")
	for _, want := range []string{"kernel.peer_pidfd=true", "kernel.pidfd=true"} {
		if !strings.Contains(log, want) {
			t.Errorf("the agent does not say %s", want)
		}
	}
	// A systemd that may not raise the limit to 64 MiB gives the agent less, and the agent then makes no call.
	// The sandbox must never be the obstacle.
	h.until("the agent has locked its program, or found its limit too low", func() error {
		log := h.must("cat", "/run/agent.log")
		if !strings.Contains(log, "locked the program in memory") && !strings.Contains(log, "the agent may lock ") {
			return errors.New("it has not, or the call was forbidden")
		}
		return nil
	})
	allowed := h.must("systemctl", "show", "--property=SystemCallFilter", "--value", "raftlock.service")
	if strings.HasPrefix(allowed, "~") || !strings.Contains(allowed, " mlock ") {
		t.Errorf("the unit's filter does not allow mlock: %s", allowed)
	}
}

// hold takes a lock in a process of another user, until the test ends.
func (h *host) hold(t *testing.T, lock string) {
	t.Helper()
	cmd := h.command(as("raftlock", "raftlock", "run", "--ttl", "30s", lock, "--", "sleep", "600")...)
	must(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	h.until("the lock is held", func() error { _, err := h.token(lock); return err })
}

func (h *host) token(lock string) (string, error) {
	out, err := h.run("raftlock", "get", "--json", lock)
	if err != nil {
		return "", err
	}
	_, rest, ok := strings.Cut(out, `"token": `)
	if !ok {
		return "", fmt.Errorf("no token in %s", out)
	}
	token, _, _ := strings.Cut(rest, ",")
	if token == "0" {
		return "", errors.New("nobody holds it")
	}
	return token, nil
}

// Nobody who connects while the agent restarts is turned away, and who holds
// goes on holding.
func (h *host) restart(t *testing.T) {
	h.hold(t, "kept")
	before, err := h.token("kept")
	must(t, err)
	end := h.hammer()
	const restarts = 3
	var took time.Duration
	for range restarts {
		began := time.Now()
		h.must("systemctl", "restart", "raftlock.service")
		took = max(took, time.Since(began))
	}
	served, slowest := end()
	t.Logf("%d restarts, of %v at most: %d connections, all served, the slowest in %v",
		restarts, took.Round(time.Millisecond), served, slowest.Round(time.Millisecond))
	h.until("the session is resumed", func() error {
		if got := h.show("StatusText"); !strings.HasSuffix(got, ", 1 session") {
			return errors.New(got)
		}
		return nil
	})
	if after, err := h.token("kept"); err != nil || after != before {
		t.Errorf("token %s after a restart, %s before: %v", after, before, err)
	}
}

// An agent that stands still is killed by its watchdog and started again.
func (h *host) watchdog(t *testing.T) {
	h.hold(t, "watched")
	began := time.Now()
	h.must("kill", "-STOP", h.show("MainPID"))
	h.until("it is started again", func() error {
		if n := h.show("NRestarts"); n != "1" {
			return fmt.Errorf("%s restarts", n)
		}
		return nil
	})
	h.until("it leads again", func() error {
		if got := h.show("StatusText"); !strings.HasPrefix(got, "leader, ") {
			return errors.New(got)
		}
		return nil
	})
	t.Logf("stopped, killed, and leading again after %v", time.Since(began).Round(time.Millisecond))
	if log := h.must("cat", "/run/agent.log"); !strings.Contains(log, "SIGABRT") || !strings.Contains(log, "goroutine ") {
		t.Error("it left no stacks")
	}
	if _, err := h.token("watched"); err != nil {
		t.Errorf("what was held: %v", err)
	}
}

// Some signals end nothing. An agent that ends without "systemctl stop" is started
// again, also when it ended in order.
func (h *host) signals(t *testing.T) {
	pid, restarts := h.show("MainPID"), h.show("NRestarts")
	for _, signal := range []string{"HUP", "PIPE", "USR1", "USR2"} {
		h.must("kill", "-"+signal, pid)
	}
	h.until("SIGHUP is logged", func() error {
		if log := h.must("cat", "/run/agent.log"); !strings.Contains(log, "SIGHUP: ") {
			return errors.New("it is not")
		}
		return nil
	})
	if now := h.show("MainPID"); now != pid || h.show("NRestarts") != restarts {
		t.Errorf("process %s has become %s", pid, now)
	}
	h.must("kill", "-TERM", pid)
	h.until("it is started again", func() error {
		if h.show("NRestarts") == restarts || h.show("ActiveState") != "active" {
			return errors.New(h.show("ActiveState"))
		}
		return nil
	})
}

// So far there was no key in the credential store, and the agent ran without one. If there is
// one, only root can read it, and the agent uses it from its next start on.
func (h *host) credential(t *testing.T) {
	h.must("sh", "-c", "mkdir -p /etc/credstore && umask 077 && raftlock-sidecar key new >/etc/credstore/raftlock.key")
	h.must("systemctl", "restart", "raftlock.service")
	h.until("it serves", func() error {
		_, err := h.run("raftlock", "status", "--want", "serving")
		return err
	})
	if out := h.must("raftlock", "status"); !strings.Contains(out, "\nkeys: ") {
		t.Errorf("it has no key:\n%s", out)
	}
}

func (h *host) stop(t *testing.T) {
	h.must("systemctl", "stop", "raftlock.socket", "raftlock-admin.socket", "raftlock.service")
	if got := h.show("Result"); got != "success" {
		t.Errorf("stopped with %s", got)
	}
	for _, path := range []string{"/run/raftlock.sock", "/run/raftlock-admin.sock"} {
		if _, err := h.run("stat", path); err == nil {
			t.Errorf("%s is left behind", path)
		}
	}
}
