// Package needs is the only way for a test to be left out: because it is slow, or because this host
// lacks something.
//
// "go test ./..." runs the first tier. Its tests are quick, need only Go, and start no
// other program of this tree. Slow, Long and SlowPackage move tests to the second tier, which CI runs.
// Only and OnlyPackage leave them to a step of tests/steps.sh, and Also and AlsoPackage let one run them again.
//
// What the host lacks goes into the file that RAFTLOCK_LEFT_OUT names. "make test-all" prints that
// file in one line, and fails for it in CI.
//
// It starts no goroutine.
package needs

import (
	"fmt"
	"os"
	"os/exec"
	"testing"
)

// debian has the Debian package of each program whose package has another name.
var debian = map[string]string{
	"ip":                      "iproute2",
	"tc":                      "iproute2",
	"nft":                     "nftables",
	"flock":                   "util-linux",
	"nsenter":                 "util-linux",
	"promtool":                "prometheus",
	"setpriv":                 "util-linux",
	"unshare":                 "util-linux",
	systemd:                   "systemd",
	"systemctl":               "systemd",
	"systemd-analyze":         "systemd",
	"systemd-socket-activate": "systemd",
	"systemd-sysusers":        "systemd",
}

// systemd has a full path, because its directory is in nobody's PATH.
const systemd = "/lib/systemd/systemd"

// Systemd lists the programs that are needed to boot a systemd and to use it.
var Systemd = []string{systemd, "systemctl", "systemd-sysusers", "unshare", "nsenter", "setpriv", "ip"}

// Programs leaves the test out if one of the programs is not on this host.
func Programs(t testing.TB, programs ...string) {
	t.Helper()
	if missing := Missing(programs...); missing != "" {
		LeaveOut(t, missing)
	}
}

// Missing returns the Debian package of the first of the programs that is not on this host,
// or "" if all are there.
func Missing(programs ...string) string {
	for _, program := range programs {
		if _, err := exec.LookPath(program); err == nil {
			continue
		}
		if name, ok := debian[program]; ok {
			return name
		}
		return program
	}
	return ""
}

// Namespaces returns "" if a test can start a process in new namespaces here, and otherwise
// what it lacks. Some containers do not allow it, even to root. In a chroot, it works only for
// root, and only if the root directory is a mount point. tools/host.sh tries the same.
func Namespaces() string {
	if missing := Missing("unshare"); missing != "" {
		return missing
	}
	args := []string{"--mount", "--net", "--pid", "--fork", "true"}
	if os.Getuid() != 0 {
		args = append([]string{"--user", "--map-root-user"}, args...)
	}
	if exec.Command("unshare", args...).Run() != nil {
		return "the right to create namespaces"
	}
	return ""
}

// Root reports whether the test may do the part that needs root and namespaces. leftOut
// describes that part.
func Root(t testing.TB, leftOut string) bool {
	t.Helper()
	missing := "root"
	if os.Getuid() == 0 {
		missing = Namespaces()
	}
	if missing != "" {
		t.Logf("this needs %s: %s", missing, leftOut)
		Record(missing)
	}
	return missing == ""
}

// LeaveOut ends the test, because it needs something that is missing on this host.
func LeaveOut(t testing.TB, missing string) {
	t.Helper()
	Record(missing)
	t.Skipf("this needs %s", missing)
}

// Record notes that tests were left out because something is missing on this host. It panics if
// it cannot, because they would look as if they had passed.
func Record(missing string) {
	if path := os.Getenv("RAFTLOCK_LEFT_OUT"); path != "" {
		appendLine(path, missing)
	}
}

func appendLine(path, line string) {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err == nil {
		defer func() { _ = file.Close() }()
		_, err = fmt.Fprintln(file, line)
	}
	if err != nil {
		panic(err)
	}
}
