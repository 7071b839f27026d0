package processes

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"strconv"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
	"github.com/raftlock/raftlock/tests/released"
)

// This binary is started for several purposes. The variable partEnv says for which one.
const (
	partEnv = "RAFTLOCK_PROCESSES_PART"
	thenEnv = "RAFTLOCK_PROCESSES_THEN" // the part that follows after partCage or partInit
	dirEnv  = "RAFTLOCK_PROCESSES_DIR"

	partTests       = "tests"       // runs the tests, in the run's own network namespace
	partApplication = "application" // carries out orders that it gets through a pipe
	partClient      = "client"      // a client under fire: see client_test.go
	partWork        = "work"        // the work under a lock: see kinds_test.go
	partCage        = "cage"        // puts itself into a cage: see cage_test.go
	partDate        = "date"        // prints the date of its wall clock
	partInit        = "init"        // becomes the first process of a PID namespace
)

func TestMain(m *testing.M) {
	var code int
	switch part := os.Getenv(partEnv); part {
	case partApplication:
		code = applicationMain()
	case partClient:
		code = clientMain()
	case partWork:
		code = workMain()
	case partCage:
		code = cageMain()
	case partDate:
		fmt.Println(time.Now().UTC().Format(time.DateOnly))
	case partInit:
		code = initMain()
	default:
		needs.SlowPackage(m)
		if part == partTests {
			code = testsMain(m)
		} else {
			code = outerMain()
		}
	}
	os.Exit(code)
}

// outerMain runs this binary again, in a network namespace and a mount namespace of its
// own. Afterwards it removes the run's directory.
func outerMain() int {
	if missing := cmp.Or(needs.Missing("ip", "nsenter", "curl"), needs.Namespaces()); missing != "" {
		fmt.Println("left out: every test of this package needs", missing)
		needs.Record(missing)
		return 0
	}
	dir, remove, err := runDir()
	if err != nil {
		return complain(err)
	}
	defer remove()
	if err := build(dir); err != nil {
		return complain(err)
	}
	// The child is killed when the thread that has started it ends, so keep this thread.
	runtime.LockOSThread()
	cmd := exec.Command(self, os.Args[1:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	cmd.Env = append(os.Environ(), partEnv+"="+partTests, dirEnv+"="+dir)
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: unix.CLONE_NEWNET | unix.CLONE_NEWNS, Pdeathsig: unix.SIGKILL}
	if uid, gid := os.Getuid(), os.Getgid(); uid != 0 {
		// Without root, use a user namespace, in which this user is root.
		cmd.SysProcAttr.Cloneflags |= unix.CLONE_NEWUSER
		cmd.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{ContainerID: 0, HostID: uid, Size: 1}}
		cmd.SysProcAttr.GidMappings = []syscall.SysProcIDMap{{ContainerID: 0, HostID: gid, Size: 1}}
	}
	signals := make(chan os.Signal, 8)
	signal.Notify(signals, unix.SIGINT, unix.SIGTERM, unix.SIGQUIT)
	if err := cmd.Start(); err != nil {
		return complain(fmt.Errorf("make a network namespace (this needs root, or a kernel that lets users have namespaces): %w", err))
	}
	go func() {
		for s := range signals {
			_ = cmd.Process.Signal(s)
		}
	}()
	err = cmd.Wait()
	signal.Stop(signals)
	close(signals)
	var exit *exec.ExitError
	switch {
	case errors.As(err, &exit):
		return max(exit.ExitCode(), 1)
	case err != nil:
		return complain(err)
	}
	return 0
}

// runDir makes the directory for everything that the run writes. Its path is short,
// because the length of a socket's path is limited.
func runDir() (dir string, remove func(), err error) {
	if keep := os.Getenv("RAFTLOCK_KEEP"); keep != "" {
		if keep, err = filepath.Abs(keep); err == nil {
			err = os.MkdirAll(keep, 0o700)
		}
		if err == nil {
			dir, err = os.MkdirTemp(keep, "rl")
		}
		return dir, func() {}, err
	}
	dir, err = os.MkdirTemp("", "rl")
	return dir, func() { _ = os.RemoveAll(dir) }, err
}

func complain(err error) int {
	fmt.Fprintln(os.Stderr, "tests/processes:", err)
	return 1
}

// testsMain runs the tests, inside the namespaces.
func testsMain(m *testing.M) int {
	if err := ownMounts(); err != nil {
		return complain(err)
	}
	if err := home.run("ip", "link", "set", "lo", "up"); err != nil {
		return complain(err)
	}
	defer endShared()
	return m.Run()
}

// initMain is the first process of a PID namespace. It mounts a /proc for the namespace,
// and then replaces itself by the program that its arguments name.
func initMain() int {
	if err := ownMounts(); err != nil {
		return complain(err)
	}
	if err := unix.Mount("proc", "/proc", "proc", 0, ""); err != nil {
		return complain(fmt.Errorf("mount /proc: %w", err))
	}
	if err := os.Setenv(partEnv, os.Getenv(thenEnv)); err != nil {
		return complain(err)
	}
	return complain(unix.Exec(os.Args[1], os.Args[1:], os.Environ()))
}

// ownMounts makes the mounts of a new mount namespace private, so that they do not appear
// outside.
func ownMounts() error {
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return fmt.Errorf("keep mounts to oneself: %w", err)
	}
	return nil
}

// runPath returns a path in the run's directory.
func runPath(elem ...string) string {
	return filepath.Join(append([]string{os.Getenv(dirEnv)}, elem...)...)
}

// number returns the number in a variable of the long form (see the package comment), or
// otherwise if it is not set.
func number(t testing.TB, name string, otherwise int) int {
	t.Helper()
	text := os.Getenv(name)
	if text == "" {
		return otherwise
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 {
		t.Fatalf("%s=%q: give a number", name, text)
	}
	return n
}

// span returns the duration in a variable of the long form, or otherwise if it is not set.
func span(t testing.TB, name string, otherwise time.Duration) time.Duration {
	t.Helper()
	text := os.Getenv(name)
	if text == "" {
		return otherwise
	}
	d, err := time.ParseDuration(text)
	if err != nil || d <= 0 {
		t.Fatalf("%s=%q: give a time, such as 1m", name, text)
	}
	return d
}

func trials(t testing.TB, otherwise int) int { return number(t, "RAFTLOCK_TRIALS", otherwise) }

// figure prints a measurement on one line, also without -v.
func figure(t testing.TB, format string, args ...any) {
	t.Helper()
	fmt.Printf("figure %s: %s\n", t.Name(), fmt.Sprintf(format, args...))
}

// clock reads CLOCK_BOOTTIME, which every process of the host shares.
func clock() time.Duration {
	var ts unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &ts); err != nil {
		panic(err)
	}
	return time.Duration(ts.Nano())
}

// build builds the programs that we ship, and downloads what the previous release needs. Only the outer process can
// do this, because a module proxy cannot be reached from inside the network namespaces.
func build(dir string) error {
	bin := filepath.Join(dir, "bin")
	if err := errors.Join(os.Mkdir(bin, 0o700), devagent.Programs(root, bin)); err != nil || testing.Short() {
		return err
	}
	if err := released.Previous().Download(root); err != nil {
		return fmt.Errorf("download the modules of %s: %w", released.Previous().Version, err)
	}
	return nil
}

const (
	root        = "../.." // the module's directory
	toolProgram = "raftlock"
)

// program returns the path of a program that build has built.
func program(name string) string { return runPath("bin", name) }
