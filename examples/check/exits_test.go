package check

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

func TestBadInputChangesNothing(t *testing.T) {
	needs.Only(t, "clients")
	t.Parallel()
	u := startServers(t).database(t)
	u.sql("CREATE VIEW recent AS TABLE reports")
	onlyBash := t.TempDir()
	bash, err := exec.LookPath("bash")
	if err == nil {
		err = os.Symlink(bash, filepath.Join(onlyBash, "bash"))
	}
	must(t, err)
	for _, c := range []struct {
		env  string
		args []string
		says string
	}{
		{"", []string{"--tabel", "x"}, `no argument "--tabel"`},
		{"", []string{"--second"}, "--second needs a value"},
		{"", []string{"--lock", ""}, "--lock needs a value"},
		{"", []string{"--timeout", "2m"}, `got "2m"`},
		{"", []string{"--lock", strings.Repeat("x", 5000)}, "cannot read the lock"},
		{"", []string{"--table", "report"}, "there is no table report."},
		{"", []string{"--table", "reports'; DROP TABLE reports; --"}, "table reports'; DROP"},
		{"", []string{"--table", "a.b.c.d"}, "too many dotted names"},
		{"", []string{"--table", "recent"}, "recent is not a table"},
		{"", []string{"--count", "SELECT 'many'"}, `one whole number, got "many"`},
		{"", []string{"--count", "SELECT n FROM reports WHERE id = 2"}, `one whole number, got ""`},
		{"", []string{"--count", "VALUES (1), (2)"}, "one whole number"},
		{"", []string{"--count", "SELECT m FROM reports"}, `column "m" does not exist`},
		{"", []string{"--count", "UPDATE reports SET n = 7 RETURNING n"}, "read-only"},
		{"PATH=" + onlyBash, nil, "psql is not on the PATH"},
		{"PGHOST=" + u.home, nil, "cannot connect to the database"},
		{"PGUSER=guest", nil, "does not own reports"},
		{"RAFTLOCK_SOCKET=" + filepath.Join(u.home, "none.sock"), nil, "none.sock"},
	} {
		cmd := u.script(work(app("correct"), c.args...)...)
		if c.env != "" {
			cmd.Env = append(cmd.Env, c.env)
		}
		u.start(cmd).want(broken, "ERROR: ", c.says)
	}
	u.start(u.script()).want(broken, "--work is missing")
	u.start(u.command("./check.sh")).want(broken, "test environment", "Usage:")
	u.start(u.command("./check.sh", "--help")).want(ok, "test environment", "Usage:")
	u.wantNothingLeft()
	if got := u.sql("SELECT n FROM reports"); got != "0" {
		t.Errorf("got the number %s, want 0", got)
	}
}

// hanging is work that commits, and then never ends. It ignores SIGTERM, and records its process.
var hanging = `trap '' TERM; echo $$ >>"$HOME/pids"; ` + app("correct") + "; exec sleep 600"

func (u *user) wantCallersGone() {
	u.t.Helper()
	if left := u.output(u.command("bash", "-c", `for pid in $(<"$HOME/pids"); do ! kill -KILL "$pid" 2>/dev/null || echo "$pid"; done`)); left != "" {
		u.t.Errorf("got the running callers %q, want none", left)
	}
}

func TestExits(t *testing.T) {
	needs.Only(t, "clients")
	t.Parallel()
	s := startServers(t)
	test := func(name string, f func(*testing.T, *user)) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f(t, s.database(t))
		})
	}

	for _, signal := range []syscall.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT} {
		test(signal.String(), func(_ *testing.T, u *user) {
			r := u.start(u.script(work(hanging)...))
			u.await(commitIsDelayed)
			r.Signal(signal)
			time.Sleep(time.Second) // an impatient user repeats it while the script waits for the callers
			r.Signal(signal)
			r.want(128 + int(signal))
			u.wantNothingLeft()
			u.wantCallersGone()
		})
	}

	test("closed output", func(_ *testing.T, u *user) {
		script := u.script(work(hanging)...)
		u.start(u.command("bash", append([]string{"-o", "pipefail", "-c", `"$@" | head -n 2`, "bash"}, script.Args...)...)).want(128 + int(syscall.SIGPIPE))
		u.wantNothingLeft()
	})

	test("hanging work", func(_ *testing.T, u *user) {
		u.check(work(hanging, "--timeout", "10"), unsure, "raise --timeout")
		u.wantCallersGone()
	})

	test("lost connection", func(_ *testing.T, u *user) {
		r := u.start(u.script(work(hanging)...))
		u.await(commitIsDelayed)
		u.sql("SELECT pg_terminate_backend(pid) FROM pg_locks JOIN pg_database d ON d.oid = database WHERE datname = current_database() AND locktype = 'advisory' AND objid = 0")
		r.want(broken, "lost the database")
		u.wantNothingLeft()
		u.wantCallersGone()
	})

	test("leftover on another table", func(t *testing.T, u *user) {
		u.sql("CREATE SCHEMA shop; CREATE TABLE shop.other AS TABLE reports")
		u.table = "shop.other"
		r := u.start(u.script(work(app("correct"))...))
		u.await(commitIsDelayed)
		r.Kill()
		u.await("SELECT n > 0 FROM shop.other") // the trigger delays nothing any more
		if u.sql(checksObjects) == "" {
			t.Fatal("got no leftover after SIGKILL, want one")
		}
		u.table, u.lock = "reports", u.lock+"-next"
		u.check(work(app("correct")), ok)
	})

	test("two checks at once", func(_ *testing.T, u *user) {
		first := u.start(u.script(work("until [[ -e $HOME/go ]]; do sleep 0.2; done; " + app("correct"))...))
		u.await("SELECT EXISTS (" + checksObjects + ")")
		u.start(u.script(work(app("correct"))...)).want(broken, "another check is running")
		u.output(u.command("touch", filepath.Join(u.home, "go")))
		first.want(ok)
		u.wantNothingLeft()
	})

	test("open transaction", func(_ *testing.T, u *user) {
		u.start(u.command("psql", "-Xc", "SELECT pg_sleep(600) FROM reports"))
		const reader = " FROM pg_stat_activity WHERE datname = current_database() AND wait_event = 'PgSleep'"
		u.await("SELECT count(*) > 0" + reader)
		u.start(u.script(work(app("correct"))...)).want(broken, "\nok: ", "is still on reports")
		u.sql("SELECT pg_terminate_backend(pid)" + reader)
		u.check(work(app("add")), failed)
	})

	test("interrupted before it has the table", func(_ *testing.T, u *user) {
		u.start(u.command("psql", "-Xc", "UPDATE reports SET n = n; SELECT pg_sleep(600)"))
		const sessions = " FROM pg_stat_activity WHERE datname = current_database() AND wait_event = "
		u.await("SELECT count(*) > 0" + sessions + "'PgSleep'")
		r := u.start(u.script(work(app("correct"))...))
		u.await("SELECT count(*) > 0" + sessions + "'relation'")
		r.Signal(syscall.SIGINT)
		r.want(128 + int(syscall.SIGINT))
		u.sql("SELECT pg_terminate_backend(pid)" + sessions + "'PgSleep'")
		u.await("SELECT count(*) = 0 FROM pg_locks WHERE relation = 'reports'::regclass AND database = (SELECT oid FROM pg_database WHERE datname = current_database())")
		u.wantNothingLeft()
	})

	test("the lock is taken", func(_ *testing.T, u *user) {
		u.output(u.command("bash", "-c", `raftlock acquire "$LOCK" --owner somebody`))
		u.check(work(app("add")), unsure, "somebody has")
	})
}
