package docker

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// patience bounds what should take a moment, on a host that is busy.
const patience = time.Minute

var must = devagent.Must

// container is the image at work.
type container struct {
	t       *testing.T
	image   *image
	pid     int // of its first process, here
	process *devagent.Process
}

// run starts the image's entry point, with variables added.
func (i *image) run(t *testing.T, variables ...string) *container {
	t.Helper()
	args := append([]string{i.root, i.user, strings.Join(i.volumes, ",")}, i.entrypoint...)
	cmd := exec.Command("testdata/container.sh", args...)
	cmd.Env = append(slices.Clone(i.environment), variables...)
	c := &container{t: t, image: i, process: devagent.Run(t, cmd)}
	c.until("its first process", func() (err error) {
		children, err := os.ReadFile(fmt.Sprintf("/proc/%d/task/%[1]d/children", cmd.Process.Pid))
		if err == nil {
			c.pid, err = strconv.Atoi(strings.TrimSpace(string(children)))
		}
		return err
	})
	return c
}

func (c *container) until(what string, ask func() error) {
	c.t.Helper()
	devagent.Until(c.t, patience, what, ask)
}

// exec runs a program of the image in the container, as "docker exec" does.
func (c *container) exec(program ...string) (string, error) {
	uid, gid, _ := strings.Cut(c.image.user, ":")
	args := []string{"--target", strconv.Itoa(c.pid), "--mount", "--pid", "--net", "--ipc", "--uts", "--root", "--setuid", uid, "--setgid", gid, "--"}
	cmd := exec.Command("/usr/bin/nsenter", append(args, program...)...)
	cmd.Env = c.image.environment
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%w: %s", err, out)
	}
	return string(out), err
}

// alone are the variables of an agent that needs no others.
var alone = []string{"RAFTLOCK_NAME=alone", "RAFTLOCK_EXPECT=1", "RAFTLOCK_JOIN_ONLY=false", "RAFTLOCK_BIND=127.0.0.1"}

// asRoot reports whether this test can make containers.
func asRoot(t *testing.T) bool {
	t.Helper()
	if !needs.Root(t, "no chroot is made, and the image is not run") {
		return false
	}
	needs.Programs(t, "unshare", "nsenter", "setpriv", "ip")
	return true
}

// The image has what its programs need, and its user may do what they do.
func TestImageRuns(t *testing.T) {
	if !asRoot(t) {
		return
	}
	i := build(t)
	c := i.run(t, alone...)
	c.until("it is healthy by its own check", func() error {
		_, err := c.exec(i.healthcheck...)
		return err
	})
	out, err := c.exec("/usr/bin/raftlock", "status")
	if err != nil || !strings.Contains(out, "healthy:  yes") {
		t.Errorf("status: %v\n%s", err, out)
	}
	if _, err := c.exec("/usr/bin/raftlock", "run", "x", "--", "/usr/bin/raftlock", "get", "x"); err != nil {
		t.Errorf("a lock: %v", err)
	}
	if _, err := c.exec("/usr/bin/raftlock", "admin", "force-release", "nobodys"); err != nil && !strings.Contains(err.Error(), "nobodys") {
		t.Errorf("its administrator: %v", err)
	}
	t.Logf("in a chroot as %s: %s", i.user, strings.Split(out, "\n")[0])

	// "docker stop" signals the first process, and kills it after a while.
	must(t, syscall.Kill(c.pid, unix.SIGTERM))
	if !c.process.Exits(patience) {
		t.Error("it does not stop")
	} else if state := c.process.Cmd.ProcessState; !state.Success() {
		t.Errorf("stopped with %v", state)
	}
}

// Nothing of the image depends on what is not in it.
func TestProgramsAreStatic(t *testing.T) {
	if !asRoot(t) {
		return
	}
	i := build(t)
	var files []string
	out, err := exec.Command("find", i.root, "-type", "f", "-printf", "%P %m\n").CombinedOutput()
	must(t, err)
	for line := range strings.Lines(string(out)) {
		files = append(files, strings.TrimSpace(line))
	}
	slices.Sort(files)
	if want := []string{
		"usr/bin/raftlock 755", "usr/bin/raftlock-sidecar 755",
		"usr/share/doc/raftlock/LICENSE 644", "usr/share/doc/raftlock/THIRD_PARTY_NOTICES 644",
	}; !slices.Equal(files, want) {
		t.Errorf("the image has %q, want %q", files, want)
	}
	if _, err := os.Stat(i.root + "/lib64"); !errors.Is(err, os.ErrNotExist) {
		t.Error("it has libraries")
	}
}

// Kubernetes may run the image as another user, who must get to the volumes that it mounts.
func TestOnlyTheVolumesAreClosedToOthers(t *testing.T) {
	if !asRoot(t) {
		return
	}
	find := exec.Command("find", "run", "var", "-printf", "%p %m %U:%G\n")
	find.Dir = build(t).root
	got, err := find.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, got)
	}
	const want = `run 755 65532:65532
run/raftlock 750 65532:65532
var 755 65532:65532
var/lib 755 65532:65532
var/lib/raftlock 700 65532:65532
`
	if string(got) != want {
		t.Errorf("the image has\n%swant\n%s", got, want)
	}
}

// A restore or recovery starts the agent again. If its container ended for that, so would the
// command that "kubectl exec" has started in it.
func TestContainerOutlivesRestore(t *testing.T) {
	needs.Long(t)
	if !asRoot(t) {
		return
	}
	i := build(t)
	c := i.run(t, alone...)
	c.until("it is healthy", func() error { _, err := c.exec(i.healthcheck...); return err })
	const backup = "/var/lib/raftlock/backup"
	if _, err := c.exec("/usr/bin/raftlock", "snapshot", "save", backup); err != nil {
		t.Fatal(err)
	}
	out, err := c.exec("/usr/bin/raftlock", "snapshot", "restore", backup, "--yes", "--now")
	if err != nil || !strings.Contains(out, "the new cluster works") {
		t.Errorf("restore: %v\n%s", err, out)
	}
}
