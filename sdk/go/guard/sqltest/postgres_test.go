package sqltest

import (
	"database/sql"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"

	_ "github.com/lib/pq"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// program returns the path of a program of PostgreSQL. Debian keeps them out of the PATH.
func program(t *testing.T, name string) string {
	t.Helper()
	if found, err := exec.LookPath(name); err == nil {
		return found
	}
	installed, _ := filepath.Glob("/usr/lib/postgresql/*/bin/" + name)
	if len(installed) == 0 {
		needs.LeaveOut(t, "postgresql")
	}
	return slices.Max(installed)
}

// asUser makes cmd run as the user nobody if this process is root: PostgreSQL refuses root.
func asUser(t *testing.T, cmd *exec.Cmd, dir string) *exec.Cmd {
	t.Helper()
	cmd.Dir = dir
	if os.Getuid() != 0 {
		return cmd
	}
	nobody, err := user.Lookup("nobody")
	if err != nil {
		t.Fatal(err)
	}
	uid, _ := strconv.Atoi(nobody.Uid)
	gid, _ := strconv.Atoi(nobody.Gid)
	if err := os.Chown(dir, uid, gid); err != nil {
		t.Fatal(err)
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}}
	return cmd
}

// postgres starts a server of its own, and returns a connection pool.
func postgres(t *testing.T) *sql.DB {
	t.Helper()
	dir, err := os.MkdirTemp("", "pg") // short: a socket's path has a bound
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	data := filepath.Join(dir, "data")
	initdb := asUser(t, exec.Command(program(t, "initdb"), "--pgdata", data, "--username", "test", "--auth", "trust", "--no-sync"), dir)
	if out, err := initdb.CombinedOutput(); err != nil {
		t.Fatalf("initdb: %v\n%s", err, out)
	}
	server := exec.Command(program(t, "postgres"), "-D", data, "-k", dir, "-c", "listen_addresses=", "-c", "fsync=off")
	stop := devagent.Run(t, asUser(t, server, dir))
	t.Cleanup(stop) // after a kill it would leave shared memory behind
	db, err := sql.Open("postgres", "host="+dir+" user=test dbname=postgres sslmode=disable")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	for until := time.Now().Add(time.Minute); ; {
		if err = db.PingContext(t.Context()); err == nil {
			return db
		}
		if time.Now().After(until) {
			t.Fatalf("the server does not answer: %v", err)
		}
		<-time.After(20 * time.Millisecond)
	}
}
