// Standin takes the place of raftlock-sidecar in "make release-check STEPS=clients", so that the clients' own tests
// use a tenant's sidecar. For --dev, it starts a server, and then becomes a tenant's sidecar with the
// sockets and flags that were asked for. The server dies with it. Any other command line goes to
// the real program, which is raftlock-sidecar.real in the same directory.
package main

import (
	"errors"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"syscall"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
)

func main() {
	runtime.LockOSThread() // the server dies with the thread that started it, and only this one survives Exec
	self, err := os.Executable()
	program, args := self+".real", os.Args[1:]
	if at := slices.Index(args, "--dev-dir"); err == nil && at >= 0 {
		dir := args[at+1]
		args = slices.DeleteFunc(slices.Delete(args, at, at+2), func(arg string) bool { return arg == "--dev" })
		var flags []string
		flags, err = startServer(program, dir)
		args = slices.Concat(flags, []string{
			"--config=", "--data-dir", filepath.Join(dir, "data"), "--socket", filepath.Join(dir, "raftlock.sock"), "--admin-socket", filepath.Join(dir, "admin.sock"),
		}, args)
	}
	if err == nil {
		err = syscall.Exec(program, append([]string{program}, args...), os.Environ())
	}
	log.Fatal(err)
}

// startServer returns the flags of a sidecar as soon as the server accepts tenants.
func startServer(program, dir string) ([]string, error) {
	dir = filepath.Join(dir, "s")
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	tenants, err := devagent.NewTenants(dir)
	if err != nil {
		return nil, err
	}
	address := devagent.OwnAddress()
	server := exec.Command(program, append(tenants.ServerFlags(address), "--dev", "--dev-dir", dir)...)
	server.Stderr, server.Env, server.SysProcAttr = os.Stderr, []string{}, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := server.Start(); err != nil {
		return nil, err
	}
	for began := time.Now(); time.Since(began) < time.Minute; time.Sleep(20 * time.Millisecond) {
		// Only the newest cluster version allows such a minimum time.
		probe := exec.Command(filepath.Join(filepath.Dir(program), "raftlock"), "run", "--socket", filepath.Join(dir, "raftlock.sock"), "--hold-at-least", "25h", address, "--", "true")
		if probe.Run() == nil {
			return tenants.SidecarFlags("shop", address), nil
		}
	}
	return nil, errors.New("the server did not start")
}
