package check

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// The script's exit statuses.
const (
	ok = iota
	failed
	unsure
	broken
)

// bound is longer than any check takes.
const bound = 3 * time.Minute

var bin string

var must = devagent.Must

func TestMain(m *testing.M) {
	needs.SlowPackage(m)
	devagent.FindServers()
	os.Exit(devagent.Main(m, "../..", &bin))
}

// servers are an agent and a PostgreSQL that the subtests of one test share.
type servers struct {
	agent     *devagent.Agent
	postgres  string
	databases atomic.Int32
}

func startServers(t *testing.T) *servers {
	t.Helper()
	needs.Programs(t, "jq")
	s := &servers{agent: devagent.Start(t, bin), postgres: devagent.StartPostgres(t, "max_connections=200")}
	s.user(t, "admin", "postgres").sql("CREATE ROLE app LOGIN; CREATE ROLE guest LOGIN")
	return s
}

// A user has an environment in which the script and the applications find their lock and table.
type user struct {
	t           *testing.T
	env         []string
	home        string
	lock, table string
}

func (s *servers) user(t *testing.T, role, database string) *user {
	u := &user{t: t, home: t.TempDir(), lock: database, table: "reports"}
	u.env = append(s.agent.Env(), "HOME="+u.home, "TMPDIR="+u.home, "WORK=0.003", "PGHOST="+s.postgres, "PGUSER="+role, "PGDATABASE="+database)
	must(t, os.WriteFile(filepath.Join(u.home, ".psqlrc"), []byte("\\timing on\n\\set AUTOCOMMIT off\n"), 0o600))
	return u
}

// emptyDatabase returns the owner of a new database. That role is no superuser.
func (s *servers) emptyDatabase(t *testing.T) *user {
	t.Helper()
	name := fmt.Sprint("test", s.databases.Add(1))
	s.user(t, "admin", "postgres").sql("CREATE DATABASE " + name + " OWNER app")
	return s.user(t, "app", name)
}

func (s *servers) database(t *testing.T) *user {
	t.Helper()
	u := s.emptyDatabase(t)
	u.sql("CREATE TABLE reports (id int PRIMARY KEY, n int); INSERT INTO reports VALUES (1, 0)")
	return u
}

func (u *user) command(name string, args ...string) *exec.Cmd {
	cmd := exec.Command(name, args...)
	cmd.Env = append(append([]string{}, u.env...), "LOCK="+u.lock, "TABLE="+u.table)
	return cmd
}

func (u *user) output(cmd *exec.Cmd) string {
	u.t.Helper()
	return strings.TrimSpace(devagent.Output(u.t, cmd))
}

func (u *user) sql(statements string) string {
	u.t.Helper()
	return u.output(u.command("psql", "-XqAt", "-c", statements))
}

// await waits until a query returns true.
func (u *user) await(query string) {
	u.t.Helper()
	devagent.Await(u.t, bound, query, func() bool { return u.sql(query) == "t" })
}

const (
	commitIsDelayed = "SELECT count(*) > 0 FROM pg_stat_activity WHERE datname = current_database() AND wait_event = 'advisory'"
	checksObjects   = `SELECT tgname FROM pg_trigger WHERE tgname LIKE 'raftlock\_check%' UNION ALL SELECT proname FROM pg_proc WHERE proname LIKE 'raftlock\_check%'
		UNION ALL SELECT relname FROM pg_class WHERE relname LIKE 'raftlock\_check%'`
)

func (u *user) wantNothingLeft() {
	u.t.Helper()
	if left := u.sql(checksObjects); left != "" {
		u.t.Errorf("got the triggers, functions and tables %q, want none", left)
	}
}

// app returns the command for an application of testdata/app.sh.
func app(name string) string { return "testdata/app.sh " + name }

// script returns the script with the user's lock and table. Later arguments replace earlier ones.
func (u *user) script(args ...string) *exec.Cmd {
	return u.command("./check.sh", append([]string{"--lock", u.lock, "--table", u.table, "--count", "SELECT n FROM " + u.table + " WHERE id = 1"}, args...)...)
}

// A run is a command that has been started.
type run struct {
	*devagent.Process
	t *testing.T
}

func (u *user) start(cmd *exec.Cmd) *run {
	u.t.Helper()
	p := devagent.Run(u.t, cmd)
	u.t.Cleanup(func() {
		if p.Running() {
			p.Signal(syscall.SIGTERM) // the script stops its callers
			p.Exits(bound)
		}
	})
	return &run{p, u.t}
}

// want waits for the exit, checks the status and parts of the output, and returns the output.
func (r *run) want(status int, parts ...string) string {
	r.t.Helper()
	if !r.Exits(bound) {
		r.t.Fatalf("%v has not ended after %v", r.Cmd.Args, bound)
	}
	out := r.Log()
	if got := r.Cmd.ProcessState.ExitCode(); got != status {
		r.t.Errorf("got the status %d, want %d:\n%s", got, status, out)
	}
	for _, part := range parts {
		if !strings.Contains(out, part) {
			r.t.Errorf("got this output, want %q in it:\n%s", part, out)
		}
	}
	return out
}

// check runs the script to its end, which must leave nothing behind.
func (u *user) check(args []string, status int, parts ...string) string {
	u.t.Helper()
	out := u.start(u.script(args...)).want(status, parts...)
	u.wantNothingLeft()
	return out
}

func work(command string, more ...string) []string {
	return append([]string{"--work", command}, more...)
}
