package devagent

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// FindServers adds the directories in which Debian keeps database servers to the PATH. TestMain calls it.
// RAFTLOCK_OTHER_POSTGRES names a directory with the programs of another PostgreSQL.
func FindServers() {
	// These come first, because the psql on a user's PATH is a script, which starts slowly.
	dirs, _ := filepath.Glob("/usr/lib/postgresql/*/bin")
	if other := os.Getenv("RAFTLOCK_OTHER_POSTGRES"); other != "" {
		dirs = []string{other}
	}
	_ = os.Setenv("PATH", strings.Join(append(dirs, os.Getenv("PATH"), "/usr/sbin"), ":"))
}

// StartPostgres starts a server that ends with the test, and returns when it is ready. Its superuser is
// admin, who needs no password on the Unix socket. settings have the form NAME=VALUE.
func StartPostgres(t testing.TB, settings ...string) (socketDir string) {
	t.Helper()
	needs.Programs(t, "initdb", "postgres", "psql")
	h := NewServerHome(t)
	h.Run("initdb", "--pgdata=data", "--username=admin", "--auth-local=trust", "--auth-host=scram-sha-256", "--encoding=UTF8", "--no-sync")
	server := h.Command("postgres", "-D", "data", "-k", h.Dir, "-c", "listen_addresses=", "-c", "fsync=off", "-c", "jit=off")
	for _, setting := range settings {
		server.Args = append(server.Args, "-c", setting)
	}
	p := Run(t, server)
	t.Cleanup(func() { p.Stop(syscall.SIGINT) }) // after a kill it would leave shared memory behind
	Await(t, readyWithin, "PostgreSQL is ready", func() bool {
		state, _ := os.ReadFile(filepath.Join(h.Dir, "data", "postmaster.pid"))
		return strings.Contains(string(state), "\nready")
	})
	return h.Dir
}
